/* Changes items, columns and rows of the statistics tree for Rust, where epan has only a macro or a general function. */
#include "parts.h"

void
kraft_set_generated(proto_item *item)
{
    proto_item_set_generated(item);
}

void
kraft_set_hidden(proto_item *item)
{
    proto_item_set_hidden(item);
}

void
kraft_set_expanded(int subtree)
{
    tree_expanded_set(subtree, TRUE);
}

void
kraft_reset_item_count(proto_tree *tree)
{
    if (tree)
        PTREE_DATA(tree)->count = 0;
}

void
kraft_depend_on(packet_info *pinfo, guint32 frame)
{
#if KRAFT_WIRESHARK >= 402
    mark_frame_as_depended_upon(pinfo->fd, frame);
#else
    mark_frame_as_depended_upon(pinfo, frame);
#endif
}

/* Puts a text at the start of the Info column, if that is needed. */
void
kraft_prepend_info(column_info *columns, const char *text)
{
    col_prepend_fstr(columns, COL_INFO, "%s", text);
}

/*
 * Finds or adds a row in a statistics tree, and increases its count. Returns the id of the row. All rows are
 * created as possible parents: epan would search for other rows by name in the whole tree.
 */
int
kraft_tree_row(stats_tree *tree, const char *name, int parent, gint increment)
{
    return stats_tree_manip_node_int(MN_INCREASE, tree, name, parent, TRUE, increment);
}

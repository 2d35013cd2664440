/* Changes items, columns and rows of the statistics tree for Rust, where epan has only a macro or a slow function. */
#include "parts.h"

#include <string.h>

#include <epan/column-info.h>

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

/*
 * Sets the text of an item. The label must be UTF-8 without control characters. Then the result is the same as that of
 * proto_item_set_text(), which formats and checks it byte by byte and costs ten times as much. If the label contains
 * the value of the field, that starts at value_at and goes to the end; otherwise, value_at is 0. Columns with details
 * show this part.
 */
void
kraft_set_label(proto_item *item, const char *label, guint32 length, guint32 value_at _U_)
{
    field_info *info = item ? PITEM_FINFO(item) : NULL;

    if (!info || proto_item_is_hidden(item) || length >= ITEM_LABEL_LENGTH) {
        proto_item_set_text(item, "%s", label);
        return;
    }
    if (!info->rep)
        info->rep = wmem_new(PNODE_POOL(item), item_label_t);
#if KRAFT_WIRESHARK >= 406
    info->rep->value_pos = value_at;
    info->rep->value_len = value_at ? length - value_at : 0;
#endif
    memcpy(info->rep->representation, label, length + 1);
}

/*
 * Sets the Info column, which must be writable. As for kraft_set_label(), the text must be UTF-8 without control
 * characters. Then the result is the same as that of col_add_str().
 */
void
kraft_set_info(column_info *columns, const char *info, guint32 length)
{
    int i;

    for (i = columns->col_first[COL_INFO]; i >= 0 && i <= columns->col_last[COL_INFO]; i++) {
        col_item_t *column = &columns->columns[i];

        if (column->col_fence != 0 || length >= COL_MAX_INFO_LEN) {
            col_add_str(columns, COL_INFO, info);
            return;
        }
        if (column->fmt_matx[COL_INFO]) {
            memcpy(column->col_buf, info, length + 1);
            column->col_data = column->col_buf;
        }
    }
}

/* Puts a text at the start of the Info column, if that is needed. */
void
kraft_prepend_info(column_info *columns, const char *text)
{
    col_prepend_fstr(columns, COL_INFO, "%s", text);
}

/*
 * Finds or adds a row in a statistics tree, and updates its value as mode says. Returns the id of the row. All rows are
 * created as possible parents: epan would search for other rows by name in the whole tree.
 */
int
kraft_tree_row(stats_tree *tree, const char *name, int parent, manip_node_mode mode, gint value)
{
    return stats_tree_manip_node_int(mode, tree, name, parent, TRUE, value);
}

/* Keeps rows that have counted something above the others, however the user sorts them. */
void
kraft_tree_set_sort_top(stats_tree *tree, const char *name, int parent, gboolean has_counted)
{
    stats_tree_manip_node_int(has_counted ? MN_SET_FLAGS : MN_CLEAR_FLAGS, tree, name, parent, TRUE, ST_FLG_SORT_TOP);
}

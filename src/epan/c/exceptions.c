/* Catches the exceptions of epan before they reach Rust, and throws them again after Rust has returned. */
#include "ffi.h"

#include <epan/exceptions.h>

static char *last_message;

/* The message of an exception is only valid inside its handler, so this copies it. */
kraft_exception
kraft_keep_exception(unsigned long code, const char *message, bool is_fatal)
{
    /* The message may be the previous one, thrown again. */
    char *copy = g_strdup(message);

    g_free(last_message);
    last_message = copy;
    return (kraft_exception){ .code = code, .is_fatal = is_fatal };
}

const char *
kraft_exception_message(void)
{
    return last_message;
}

/* Does nothing if there is no exception. Rust must not call this. */
void
kraft_throw(kraft_exception exception)
{
    if (exception.code != 0)
        except_throw(XCEPT_GROUP_WIRESHARK, exception.code, last_message);
}

int
kraft_try_register_protocol(const char *name, const char *short_name, const char *filter, kraft_exception *caught)
{
    volatile int id = -1;

    KRAFT_CATCHING(id = proto_register_protocol(name, short_name, filter), *caught);
    return id;
}

/* After Wireshark 4.6, only a part of the type FT_BYTES adds no layer to a frame. */
int
kraft_try_register_part(const char *name, const char *short_name, const char *filter, int parent, kraft_exception *caught)
{
    volatile int id = -1;

    KRAFT_CATCHING(id = proto_register_protocol_in_name_only(name, short_name, filter, parent, FT_BYTES), *caught);
    return id;
}

void
kraft_try_register_fields(int protocol, hf_register_info *fields, int count, kraft_exception *caught)
{
    KRAFT_CATCHING(proto_register_field_array(protocol, fields, count), *caught);
}

void
kraft_try_register_subtrees(int *const *subtrees, int count, kraft_exception *caught)
{
    KRAFT_CATCHING(proto_register_subtree_array(subtrees, count), *caught);
}

void
kraft_try_register_experts(int protocol, ei_register_info *experts, int count, kraft_exception *caught)
{
    KRAFT_CATCHING(expert_register_field_array(expert_register_protocol(protocol), experts, count), *caught);
}

tvbuff_t *
kraft_try_subset(tvbuff_t *tvb, guint32 start, guint32 length, kraft_exception *caught)
{
    tvbuff_t *volatile subset = NULL;

    KRAFT_CATCHING(subset = tvb_new_subset_length(tvb, start, length), *caught);
    return subset;
}

tvbuff_t *
kraft_try_rest(tvbuff_t *tvb, guint32 start, kraft_exception *caught)
{
    tvbuff_t *volatile rest = NULL;

    KRAFT_CATCHING(rest = tvb_new_subset_remaining(tvb, start), *caught);
    return rest;
}

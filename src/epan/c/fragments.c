/*
 * Joins the first segments or TLS records of a request, until they can be recognized.
 *
 * Some clients send the size prefix by itself. Asking TCP for more would take every connection that starts with a length
 * from its dissector. So the heuristics decline such a fragment, keep a copy, and try again with the next segment.
 */
#include "parts.h"

#include <string.h>

#include <epan/conversation.h>

typedef struct {
    const conversation_t *conversation;
    kraft_layer layer;
    guint32 source_port;
    guint32 next_sequence; /* 0 inside TLS */
    guint length;          /* 0 in an empty slot */
    guint8 bytes[1024];
} fragment;

/* By their ports, so that other traffic needs no lookup of its conversation. Only the first pass uses these. */
static fragment fragments[64];

/* A segment together with the fragment before it. */
typedef struct {
    const guint8 *bytes;
    guint length;
    guint fragment_length;
} joined_segment;

/* The joined segments that have started a connection, by their frame; NULL while there are none. */
static wmem_tree_t *joined_segments;

void
kraft_clear_fragments(void)
{
    memset(fragments, 0, sizeof fragments);
    joined_segments = NULL;
}

static fragment *
slot_of(const packet_info *pinfo)
{
    return &fragments[(pinfo->srcport ^ pinfo->destport) % G_N_ELEMENTS(fragments)];
}

/* Keeps `bytes`, which end with the current segment, if they may be the start of a request. Returns whether they may. */
gboolean
kraft_hold_fragment(tvbuff_t *bytes, packet_info *pinfo, const kraft_caller *caller)
{
    fragment *slot = slot_of(pinfo);
    const guint length = tvb_captured_length(bytes);

    if (length == 0 || length > sizeof slot->bytes || length < tvb_reported_length(bytes))
        return FALSE;
    if (!kraft_is_request_fragment(tvb_get_ptr(bytes, 0, length), length))
        return FALSE;

    slot->conversation = find_or_create_conversation(pinfo);
    slot->layer = caller->layer;
    slot->source_port = pinfo->srcport;
    slot->next_sequence = caller->tcp ? caller->tcp->nxtseq : 0;
    slot->length = length;
    tvb_memcpy(bytes, slot->bytes, 0, length);
    return TRUE;
}

/* Removes the fragment that a segment continues, and returns both in one buffer; NULL if there is no such fragment. */
tvbuff_t *
kraft_join_fragment(tvbuff_t *tvb, packet_info *pinfo, const kraft_caller *caller)
{
    fragment *slot = slot_of(pinfo);
    const guint held = slot->length;
    guint8 *bytes;

    if (held == 0 || slot->source_port != pinfo->srcport || slot->layer != caller->layer)
        return NULL;
    if (slot->conversation != find_or_create_conversation(pinfo))
        return NULL;
    slot->length = 0;
    if (caller->tcp && caller->tcp->seq != slot->next_sequence)
        return NULL;

    bytes = (guint8 *)wmem_alloc(pinfo->pool, held + tvb_captured_length(tvb));
    memcpy(bytes, slot->bytes, held);
    tvb_memcpy(tvb, bytes + held, 0, tvb_captured_length(tvb));
    return tvb_new_child_real_data(tvb, bytes, held + tvb_captured_length(tvb), held + tvb_reported_length(tvb));
}

/*
 * Makes all passes dissect `joined` in place of the segment `tvb`, if its first request is complete. TCP cannot reassemble
 * a longer one without its start, so that request is missed, and the report lists its bytes as not read.
 */
void
kraft_keep_joined(tvbuff_t *joined, tvbuff_t *tvb, packet_info *pinfo)
{
    const guint length = tvb_captured_length(joined);
    joined_segment *kept;

    if (length < tvb_reported_length(joined) || tvb_get_ntohl(joined, 0) > length - sizeof(gint32))
        return;

    kept = wmem_new(wmem_file_scope(), joined_segment);
    kept->bytes = (const guint8 *)tvb_memdup(wmem_file_scope(), joined, 0, length);
    kept->length = length;
    kept->fragment_length = length - tvb_captured_length(tvb);
    if (!joined_segments)
        joined_segments = wmem_tree_new(wmem_file_scope());
    wmem_tree_insert32(joined_segments, kraft_frame_of(pinfo), kept);
    kraft_on_joined_start(kraft_connection_of(pinfo), length);
    kraft_on_repeated_plaintext(kept->fragment_length);
}

/* The buffer that was kept for a segment, as a new data source; NULL if there is none. */
tvbuff_t *
kraft_kept_joined(tvbuff_t *tvb, packet_info *pinfo)
{
    const joined_segment *kept = joined_segments ? wmem_tree_lookup32(joined_segments, kraft_frame_of(pinfo)) : NULL;
    tvbuff_t *joined;

    /* A frame may have several TLS records. */
    if (!kept || kept->fragment_length + tvb_captured_length(tvb) != kept->length)
        return NULL;
    if (tvb_memeql(tvb, 0, kept->bytes + kept->fragment_length, tvb_captured_length(tvb)) != 0)
        return NULL;

    joined = tvb_new_child_real_data(tvb, kept->bytes, kept->length, kept->length);
    add_new_data_source(pinfo, joined, "Reassembled Kafka request");
    return joined;
}

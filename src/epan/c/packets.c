/* Describes the current packet for Rust: its time, its endpoints and its bytes. */
#include "parts.h"

/* Whether the sender of a packet is side B. The sides are ordered by port, and then by address. */
gboolean
kraft_source_is_b(packet_info *pinfo)
{
    if (pinfo->srcport != pinfo->destport)
        return pinfo->srcport > pinfo->destport;
    return cmp_address(&pinfo->src, &pinfo->dst) > 0;
}

gint64
kraft_nanoseconds(const nstime_t *time)
{
    /* A pcapng file can have times beyond the year 2262, whose nanoseconds would overflow. */
    const gint64 max_seconds = G_MAXINT64 / 1000000000 - 3;

    return CLAMP((gint64)time->secs, -max_seconds, max_seconds) * 1000000000 + time->nsecs;
}

/* Some frames have no time, such as the custom blocks of a pcapng file. */
gboolean
kraft_has_time(const packet_info *pinfo)
{
    return (pinfo->presence_flags & PINFO_HAS_TS) != 0;
}

/* Whether the file begins with a frame without a time. Wireshark 4.0 then counts relative times from 1970. */
static gboolean starts_without_time;
/* In such a file: the first time; NULL before that. */
static const nstime_t *first_time;

void
kraft_reset_capture_start(void)
{
    starts_without_time = FALSE;
    first_time = NULL;
}

/* Reports a frame of the first pass that has no time. */
void
kraft_report_untimed_frame(const packet_info *pinfo)
{
    starts_without_time |= pinfo->num == 1;
    kraft_on_untimed_frame(kraft_frame_of(pinfo));
}

/* Describes a frame of the first pass, which must have a time. */
kraft_frame_time
kraft_frame_time_of(const packet_info *pinfo)
{
    nstime_t since_start = pinfo->rel_ts;

    if (starts_without_time && !first_time)
        first_time = (const nstime_t *)wmem_memdup(wmem_file_scope(), &pinfo->abs_ts, sizeof pinfo->abs_ts);
    if (first_time)
        nstime_delta(&since_start, &pinfo->abs_ts, first_time);
    return (kraft_frame_time){
        .frame = kraft_frame_of(pinfo),
        .time_ns = kraft_nanoseconds(&pinfo->abs_ts),
        .since_start_ns = kraft_nanoseconds(&since_start),
    };
}

/* The length in bytes of each address of a packet; 0 unless both are IPv4 or both are IPv6. */
guint32
kraft_ip_length(const packet_info *pinfo)
{
    const int type = pinfo->src.type;

    return type == pinfo->dst.type && (type == AT_IPv4 || type == AT_IPv6) ? pinfo->src.len : 0;
}

/* The frame and endpoints of a packet. */
kraft_packet
kraft_packet_of(packet_info *pinfo)
{
    gboolean is_b = kraft_source_is_b(pinfo);
    kraft_packet packet = { .sender_is_b = is_b, .address_length = kraft_ip_length(pinfo) };

    packet.frame = kraft_frame_of(pinfo);
    packet.time_ns = kraft_nanoseconds(&pinfo->abs_ts);
    packet.addresses[is_b] = (const guint8 *)pinfo->src.data;
    packet.ports[is_b] = pinfo->srcport;
    packet.addresses[!is_b] = (const guint8 *)pinfo->dst.data;
    packet.ports[!is_b] = pinfo->destport;
    return packet;
}

/* The bytes of a buffer. `tcp` is NULL if they have no sequence numbers. */
kraft_segment
kraft_segment_of(tvbuff_t *tvb, const struct tcpinfo *tcp)
{
    kraft_segment segment = { .max_size = kraft_prefs.max_message_size };

    segment.captured_length = tvb_captured_length(tvb);
    segment.captured = segment.captured_length ? tvb_get_ptr(tvb, 0, segment.captured_length) : NULL;
    segment.length = tvb_reported_length(tvb);
    if (tcp) {
        segment.has_sequence = TRUE;
        segment.sequence = tcp->seq;
        segment.next_sequence = tcp->nxtseq;
    }
    return segment;
}

/* The last frame before this one that has passed the display filter; 0 if there is none. */
guint32
kraft_last_displayed_frame(const packet_info *pinfo)
{
    return pinfo->fd->prev_dis_num;
}

/* The input of bindgen: the headers of the functions that src/epan/wrappers calls, and the interface to src/epan/c. */
#include "src/epan/c/ffi.h"

#include <epan/addr_resolv.h>
#include <epan/column-info.h>
#include <epan/conversation.h>
#include <epan/conversation_filter.h>
#include <epan/decode_as.h>
#include <epan/dissectors/packet-tls.h>
#include <epan/epan_dissect.h>
#include <epan/export_object.h>
#include <epan/follow.h>
#include <epan/funnel.h>
#include <epan/prefs.h>
#include <epan/prefs-int.h>
#include <epan/proto_data.h>
#include <epan/srt_table.h>
#include <epan/stat_tap_ui.h>
#include <epan/stats_tree.h>
#include <epan/tap.h>
#include <epan/uat-int.h>
#include <wsutil/filesystem.h>
#include <wsutil/report_message.h>
#include <wsutil/wslog.h>

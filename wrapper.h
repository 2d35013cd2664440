/* The input of bindgen: the epan headers that src/epan needs, and the interface to the C shim. */
#include <wireshark.h>
#include <ws_version.h>
#include <epan/packet.h>
#include <epan/expert.h>
#include <epan/prefs.h>
#include <epan/proto.h>
#include <epan/tap.h>
#include "src/epan/c/ffi.h"

"""A gdb script that appends the TLS keys of a statically linked OpenSSL on x86-64 to the file SSLKEYLOGFILE. See docs/tls.md."""
import os
import gdb

class KeyLog(gdb.Breakpoint):
    def stop(self):
        register = lambda name: int(gdb.parse_and_eval("(long)$" + name))
        memory = lambda at, size: bytes(gdb.selected_inferior().read_memory(register(at), register(size))).hex()
        with open(os.environ["SSLKEYLOGFILE"], "a") as keys:
            print(gdb.parse_and_eval("(char*)$rdi").string(), memory("rdx", "rcx"), memory("r8", "r9"), file=keys)
        return False

KeyLog("nss_keylog_int")

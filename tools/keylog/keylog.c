/* A library for LD_PRELOAD that makes OpenSSL 3 append its TLS keys to the file SSLKEYLOGFILE. See docs/tls.md. */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static void log_line(const void *ssl, const char *line) {
    const char *path = getenv("SSLKEYLOGFILE");
    int file = path ? open(path, O_WRONLY | O_APPEND | O_CREAT, 0600) : -1;
    if (file >= 0) {
        dprintf(file, "%s\n", line);
        close(file);
    }
}

void *SSL_new(void *context) {
    void *openssl = dlopen("libssl.so.3", RTLD_LAZY | RTLD_NOLOAD);
    if (!openssl) {
        fputs("keylog.so: this program does not use libssl.so.3\n", stderr);
        abort();
    }
    void (*set_callback)(void *, void *) = dlsym(openssl, "SSL_CTX_set_keylog_callback");
    void *(*real_new)(void *) = dlsym(openssl, "SSL_new");
    set_callback(context, log_line);
    return real_new(context);
}

/* Loaded into tshark with LD_PRELOAD: stops it when all dissectors are registered, and goes on in a copy of the process for each run.
 * See started.rs, which is at the other end of the socket on stdin. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

static char **arguments;

/* glibc passes the arguments of main to constructors, too. */
__attribute__((constructor)) static void note_arguments(int argc, char **argv)
{
    (void)argc;
    arguments = argv + 1;
}

/* Replaces each argument by a string from stdin. Ends the process if there are no more runs. */
static void read_arguments(void)
{
    for (char **argument = arguments; *argument != NULL; argument++) {
        size_t size = 0;
        *argument = NULL;
        if (getdelim(argument, &size, '\0', stdin) < 0)
            _exit(0);
    }
}

/* Waits for a run, and answers with its status, its CPU time in microseconds, and its largest size in KiB. */
static void report_end(pid_t copy)
{
    int status;
    struct rusage used;
    if (copy < 0 || wait4(copy, &status, 0, &used) < 0)
        _exit(1);
    uint64_t seconds = used.ru_utime.tv_sec + used.ru_stime.tv_sec;
    uint64_t answer[] = {status, seconds * 1000000 + used.ru_utime.tv_usec + used.ru_stime.tv_usec, used.ru_maxrss};
    if (write(STDIN_FILENO, answer, sizeof answer) < 0)
        _exit(1);
}

/* tshark calls this after epan_init, and before it reads preferences, most options and the capture (main in tshark.c). */
void *epan_load_settings(void)
{
    void *(*load_settings)(void) = dlsym(RTLD_NEXT, "epan_load_settings");
    for (;;) {
        read_arguments();
        pid_t copy = fork();
        if (copy == 0)
            return load_settings();
        report_end(copy);
    }
}

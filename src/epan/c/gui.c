/*
 * Finds the functions of plugin_if.h. From Wireshark 5.0 on, they are in a library that only the GUI loads, so tshark would
 * reject a plugin that imports them. That header is then only installed with the GUI, so parts.h declares their types.
 */
#include "parts.h"

#if __has_include(<uiqt/plugin_if.h>)
#include <uiqt/plugin_if.h>
#elif __has_include(<epan/plugin_if.h>)
#include <epan/plugin_if.h>
#else
#define FIND(function) find_symbol(#function)
#endif

#ifndef FIND
/* The cast makes the compiler compare our declaration with that of the header. */
#define FIND(function) (__typeof__(&function))find_symbol(#function)
#endif

#ifdef _WIN32
#include <windows.h>

static void *
find_symbol(const char *name)
{
    HMODULE library = GetModuleHandleA(KRAFT_WIRESHARK > 406 ? "libuiqt_plugin.dll" : "libwireshark.dll");

    return library ? (void *)GetProcAddress(library, name) : NULL;
}
#else
#include <dlfcn.h>

static void *
find_symbol(const char *name)
{
    void *program = dlopen(NULL, RTLD_LAZY);
    void *symbol = dlsym(program, name);

    dlclose(program);
    return symbol;
}
#endif

kraft_gui_functions kraft_gui;

void
kraft_find_gui(void)
{
    kraft_gui = (kraft_gui_functions){
        .get_capture_file = FIND(plugin_if_get_capture_file),
        .apply_filter = FIND(plugin_if_apply_filter),
        .goto_frame = FIND(plugin_if_goto_frame),
        .register_menu = FIND(ext_menubar_register_menu),
        .add_submenu = FIND(ext_menubar_add_submenu),
        .add_entry = FIND(ext_menubar_add_entry),
        .add_separator = FIND(ext_menubar_add_separator),
    };
}

static void *
same_file(capture_file *file, void *data _U_)
{
    return file;
}

/* The file of the GUI, which keeps this struct as long as it runs; NULL in other programs. */
capture_file *
kraft_gui_file(void)
{
    static capture_file *file;

    /* The pointer is cached, because each call of get_capture_file() leaks a few bytes. */
    if (!file && kraft_gui.get_capture_file && !kraft_is_tshark())
        file = kraft_gui.get_capture_file(same_file, NULL);
    return file;
}

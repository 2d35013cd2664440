# Cross-compiles the plugin and kraftshark for 64-bit Windows. packaging/release sources this file.
# shellcheck shell=bash disable=SC2154 # tools/common.sh sets the variables

readonly OUTPUT=$PWD/target/windows
readonly TARGET=x86_64-pc-windows-gnu MINGW=x86_64-w64-mingw32ucrt # the C library of Wireshark's own builds

# Only this header of GLib depends on the system. Debian has that of Linux, where `long` has 64 bits. On Windows, `long long` has.
make_glibconfig() {
    local linux
    linux=$(pkg-config --variable=libdir glib-2.0)/glib-2.0/include/glibconfig.h
    mkdir -p "$OUTPUT/include"
    sed -E >"$OUTPUT/include/glibconfig.h" "$linux" \
        -e '/^typedef/s/long/long long/; s/(G?U?)(INT64_CONSTANT.*##U?)L/\1\2LL/; s/"l([iu]?)"/"ll\1"/; s/(SIZEOF_LONG +)8/\14/' \
        -e 's/\((gu?)long\)/(\1int64)/; /SIZE/s/LONG$/INT64/; /G_OS_UNIX/d; s/IMPL_POSIX/IMPL_WIN32/; s/(AF_INET6) 10/\1 23/' \
        -e "s/'\/'/'\\\\\\\\'/; s/\"\/\"/\"\\\\\\\\\"/; s/(SEARCHPATH.*):/\1;/; s/typedef int GPid/typedef void *GPid/"
}

# The functions and variables that the headers in a folder declare as exported.
exported_symbols() {
    grep --recursive --no-filename --only-matching --null-data --include='*.h' --perl-regexp \
        '(?m)^\s*(?:WS_\w+\s+)*WS_DLL_PUBLIC\b[^;(]*?\K\w+(?=\s*(\((?!\*)|\[|;))' "$1" | tr '\0' '\n' | LC_ALL=C sort --unique
}

# The linker must know which DLL has a symbol. A stub with that name and a function for each name on standard input is enough,
# because Windows imports a variable like a function, by its address:
# `import_library wireshark libwireshark.dll`
import_library() {
    local name=$1 dll=$2
    sed 's/.*/void &(void) {}/' |
        "$MINGW-gcc" -w -O0 -fno-builtin -nostdlib -shared -Wl,--export-all-symbols,--out-implib="$OUTPUT/lib/lib$name.dll.a" \
            -o "$scratch/$dll" -x c -
}

prepare_cross_compiler() {
    local source part
    source=$(rust_sysroot)/lib/rustlib/src/rust/library
    [[ -d $source ]] || die "The source of Rust's standard library is missing. Run: rustup component add rust-src"
    export CARGO_TARGET_X86_64_PC_WINDOWS_GNU_LINKER=$MINGW-gcc
    export CC_x86_64_pc_windows_gnu=$MINGW-gcc AR_x86_64_pc_windows_gnu=$MINGW-ar
    export BINDGEN_EXTRA_CLANG_ARGS_x86_64_pc_windows_gnu='-isystem /usr/share/mingw-w64/include -D_UCRT'
    mkdir -p "$OUTPUT/lib"
    make_glibconfig
    nm --dynamic --defined-only "$(cc -print-file-name=libglib-2.0.so)" | awk '$2 == "T" { print $3 }' |
        import_library glib-2.0 glib-2.0-0.dll

    # rustup's standard library for this target is built for MSVCRT, not the UCRT. Stable compilers build their own if this variable is set.
    export RUSTC_BOOTSTRAP=1
    for part in rsbegin rsend; do
        with_cargo rustc --target "$TARGET" --crate-type lib --emit obj -o "$OUTPUT/lib/$part.o" "$source/rtstartup/$part.rs"
    done
}

# Builds a file, and copies it without its symbols: some contain the name of a temporary folder.
# `cross_compile FILE FUNCTION OPTION...`
cross_compile() {
    rustc_flag=-Lnative=$OUTPUT/lib "$2" "$OUTPUT" --target "$TARGET" -Zbuild-std=std,panic_unwind "${@:3}"
    install -D -m 644 "$OUTPUT/$TARGET/release/${1##*/}" "$1"
    "$MINGW-strip" --strip-all "$1"
}

# `build_windows_plugin HEADERS FOLDER/kraft.dll`
build_windows_plugin() {
    exported_symbols "$1/epan" | import_library wireshark libwireshark.dll
    exported_symbols "$1/wsutil" | import_library wsutil libwsutil.dll
    WIRESHARK_INCLUDE=$OUTPUT/include:$(include_path "$1") WIRESHARK_LIB=$OUTPUT/lib cross_compile "$2" build_plugin_with_lto
}

# On Windows, the feature `plugin` links with Wireshark's libraries, which the command must not need.
build_windows_command() { cross_compile "$1" build_command_with_lto --no-default-features --features cli; }

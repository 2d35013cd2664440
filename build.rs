//! With the feature `plugin`, generates bindings from `wrapper.h` and compiles the C shim, using the headers of the
//! Wireshark that pkg-config finds.
//!
//! Where pkg-config does not know Wireshark, as on Windows, set two environment variables:
//! - `WIRESHARK_INCLUDE`: the folders with the headers of Wireshark and GLib, separated like those of `PATH`
//! - `WIRESHARK_LIB`: the folder with their import libraries, which only Windows needs

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    #[cfg(feature = "plugin")]
    plugin::build();
}

#[cfg(feature = "plugin")]
mod plugin {
    use std::panic::{self, AssertUnwindSafe};
    use std::path::PathBuf;
    use std::{env, fs};

    const NO_WIRESHARK: &str = "Wireshark's development files were not found. Install them and build again:
    Debian, Ubuntu   apt install wireshark-dev libwireshark-dev pkg-config
    Fedora           dnf install wireshark-devel pkgconf-pkg-config
    Arch             pacman -S wireshark-cli pkgconf
or run ./install.sh. (kraftshark alone does not need them: add --no-default-features --features cli to the cargo command.)";

    const NO_CLANG: &str = "libclang could not read Wireshark's headers. Install it and build again:
    Debian, Ubuntu   apt install libclang-dev
    Fedora           dnf install clang-devel
    Arch             pacman -S clang
or run ./install.sh. (kraftshark alone does not need it: add --no-default-features --features cli to the cargo command.)";

    /// The folder with the C files of the interface to epan.
    const C_FOLDER: &str = "src/epan/c";

    /// The parts of epan's API that need bindings. Their dependencies are included. A function that may throw an
    /// exception needs a wrapper in `guard.c` instead.
    const FUNCTIONS: &str = "proto_registrar_get_byname|dissector_handle_get_dissector_name|proto_item_add_subtree\
        |proto_get_(first|next)_protocol_field|col_(add|append|set)_str|init_srt_table(_row)?|add_srt_table_data|kraft_.*";
    const VARIABLES: &str = "WIRESHARK_VERSION_(MAJOR|MINOR)|ITEM_LABEL_LENGTH|BASE_SHOW_UTF_8_PRINTABLE|COL_(PROTOCOL|INFO)\
        |PI_(MALFORMED|PROTOCOL|UNDECODED|REQUEST_CODE|RESPONSE_CODE|SEQUENCE|CHAT|NOTE|WARN|ERROR)|proto_kraft\
        |MN_(INCREASE|SET|SET_FLAGS)|TAP_PACKET_(DONT_REDRAW|REDRAW)|KRAFT_(KAFKA|TLS|OTHER|RECORDS|MESSAGES|BASELINE)";
    const TYPES: &str = "hf_register_info|ei_register_info|value_string|e_guid_t|nstime_t|ft_framenum_type|ftenum|field_display_e\
        |srt_data_t|kraft_.*";

    /// Types that Rust only uses as pointers. Their layout depends on the Wireshark version, so it is hidden.
    const OPAQUE: &str = "_packet_info|tvbuff|_proto_node|epan_column_info|dissector_handle\
        |epan_dissect|_srt_stat_table";

    pub(crate) fn build() {
        println!("cargo:rerun-if-changed=wrapper.h");
        println!("cargo:rerun-if-changed={C_FOLDER}");
        let include_paths = find_include_paths();
        generate_bindings(&include_paths);
        compile_shim(&include_paths);
        configure_linker();
        println!("cargo:rerun-if-env-changed=KRAFT_WERROR");
    }

    /// The folders with the headers of Wireshark and GLib.
    fn find_include_paths() -> Vec<PathBuf> {
        println!("cargo:rerun-if-env-changed=WIRESHARK_INCLUDE");
        if let Some(folders) = env::var_os("WIRESHARK_INCLUDE") {
            return env::split_paths(&folders).collect();
        }
        let found = pkg_config::Config::new()
            .cargo_metadata(false)
            .atleast_version("4.0")
            .probe("wireshark");
        let Ok(wireshark) = found else { fail(NO_WIRESHARK) };
        // After an upgrade of Wireshark, build again. Cargo compares times, and the headers may be older than the last
        // build. But the folder of wireshark.pc changes when the new one is installed.
        let folder = pkg_config::get_variable("wireshark", "pcfiledir").expect("pkg-config found wireshark.pc");
        println!("cargo:rerun-if-changed={folder}");
        wireshark.include_paths
    }

    /// The plugin is not linked with epan: Wireshark provides the symbols when it loads the plugin. Otherwise, a plugin
    /// for the wrong version would fail before Wireshark can report the version. Test programs have to be linked.
    fn configure_linker() {
        let system = env::var("CARGO_CFG_TARGET_OS").expect("cargo names the system");
        for library in ["wireshark", "wsutil", "glib-2.0"] {
            // Windows must know which library has a symbol, so there the plugin is linked, too.
            match system.as_str() {
                "windows" => println!("cargo:rustc-link-lib={library}"),
                _ => println!("cargo:rustc-link-arg-tests=-l{library}"),
            }
        }
        if system == "macos" {
            println!("cargo:rustc-link-arg-cdylib=-Wl,-undefined,dynamic_lookup");
        }
        println!("cargo:rerun-if-env-changed=WIRESHARK_LIB");
        if let Some(folder) = env::var_os("WIRESHARK_LIB") {
            println!("cargo:rustc-link-search=native={}", PathBuf::from(folder).display());
        }
    }

    fn generate_bindings(include_paths: &[PathBuf]) {
        let bindings = bindgen::Builder::default()
            .header("wrapper.h")
            .clang_args(include_paths.iter().map(|path| format!("-I{}", path.display())))
            .allowlist_function(FUNCTIONS)
            .allowlist_var(VARIABLES)
            .allowlist_type(TYPES)
            // Newer headers have a flexible array in `range_t`, for which bindgen generates unsafe methods.
            .wrap_unsafe_ops(true)
            .opaque_type(OPAQUE)
            .blocklist_item("_packet_info__bindgen_ty_1")
            .prepend_enum_name(false)
            .generate_comments(false)
            .layout_tests(false)
            .derive_default(true)
            .merge_extern_blocks(true)
            .rust_edition(bindgen::RustEdition::Edition2024)
            .rust_target(bindgen::RustTarget::stable(85, 0).unwrap_or_default())
            .formatter(bindgen::Formatter::None);
        // bindgen panics if there is no libclang.
        let bindings = panic::catch_unwind(AssertUnwindSafe(|| bindings.generate()))
            .unwrap_or_else(|_| fail(NO_CLANG))
            .unwrap_or_else(|error| fail(&format!("{NO_CLANG}\n({error})")));
        let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR")).join("bindings.rs");
        bindings.write_to_file(out).expect("OUT_DIR can be written");
    }

    /// The C files, sorted so that builds are reproducible.
    fn c_sources() -> Vec<PathBuf> {
        let mut sources: Vec<PathBuf> = fs::read_dir(C_FOLDER)
            .expect("the folder with the C files exists")
            .map(|entry| entry.expect("the folder can be listed").path())
            .filter(|path| path.extension().is_some_and(|extension| extension == "c"))
            .collect();
        sources.sort();
        sources
    }

    fn compile_shim(include_paths: &[PathBuf]) {
        cc::Build::new()
            .files(c_sources())
            .includes(include_paths)
            // GCC 12 and clang 14 know C23 only by this name, and Wireshark's headers need the extensions.
            .std("gnu2x")
            .warnings(true)
            .extra_warnings(true)
            // Warnings of newer compilers and headers must not break a user's build. The variable `CI` would not do,
            // because users' pipelines set it, too.
            .warnings_into_errors(env::var_os("KRAFT_WERROR").is_some())
            .compile("kraft_shim");
    }

    fn fail(message: &str) -> ! {
        eprintln!("\n{message}\n");
        std::process::exit(1);
    }
}

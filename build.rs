//! With the feature `plugin`, generates bindings from `wrapper.h` and compiles the C files, using the headers of the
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

    /// The functions that Rust may call. None of them throws an exception, if `src/epan/wrappers` calls it. One that may throw
    /// has to be called in C.
    const FUNCTIONS: &[&str] = &[
        "kraft_(try_.*|new_.*|register_plugin|run_steps|is_.*|file_offset|last_displayed_frame|.*_passed_filter)",
        "kraft_(depend_on|ipv4_id|severity_names|flush_stdout)",
        "g_(filename_to_uri|free|get_prgname|malloc0|ptr_array_free|strdup|strfreev|string_(new|free))",
        "wmem_(alloc|memdup|epan_scope|tree_(new|insert32|lookup32_le))",
        "wmem_list_(count|tail|frame_(prev|data)|remove_frame)",
        "report_(warning|failure)|ws_log",
        "register_(init|cleanup|postseq_cleanup|shutdown|final_registration)_routine|register_postdissector",
        "proto_(get_(id_by_filter_name|protocol_filter_name|(first|next)_protocol_field)|is_protocol_enabled)",
        "proto_(registrar_get_(nth|byname)|find_first_finfo|construct_match_selected_string)|find_protocol_by_id",
        "tree_expanded_set|expert_get_highest_severity|(try_val_to_str|str_to_val)|epan_dissect_(new|free)",
        "tvb_((captured|reported)_length|get_(ptr|ds_tvb)|raw_offset|new_child_real_data|set_fragment)|add_new_data_source",
        "col_((get|set)_writable|get_text|add_str|append_sep_str|set_str|clear_fence)|p_(get|add)_proto_data",
        "(register|find)_dissector(_table|_add_dependency)?|create_dissector_handle|dtbl_entry_get_(initial_)?handle",
        "dissector_(add_(uint|uint_range_with_preference|for_decode_as)|get_(default_)?(uint|string)_handle)",
        "dissector_(is_uint_changed|table_foreach|handle_get_(dissector_name|protocol_(index|short_name)))",
        "heur_dissector_add|find_heur_dissector_by_unique_short_name|register_decode_as|decode_as_default_.*",
        "find_(or_create_)?conversation(_pinfo|_strat(_xtd)?)?|get_tcp_(conversation_data|stream_count)",
        "conversation_(new|(get|add)_proto_data|get_dissector|set_dissector_from_frame_number)",
        "prefs_(register_(protocol|(bool|uint|range|directory|filename|static_text)_preference)|find_(module|preference))",
        "prefs_((get|set)_bool_value|get_range_value|pref_is_default)|range_empty|uat_get_table_by_name",
        "register_tap|find_tap_id|(register|remove|have)_tap_listener|tap_queue_packet",
        "tap_listeners_require_dissection|union_of_tap_listener_flags",
        "register_follow_stream|get_follow_(by_name|(conv|index|address)_func)|tcp_port_to_display|follow_tvb_tap_listener",
        "stats_tree_(register_plugin|manip_node_int)|register_srt_table|init_srt_table(_row)?|add_srt_table_data",
        "register_stat_tap(_table)?_ui|stat_tap_(init_table(_row)?|add_table|[gs]et_field_data)",
        "process_stat_cmd_arg|start_requested_stats|register_export_object|register_conversation_filter",
        "funnel_get_funnel_ops|get_profile_name|is_default_profile|frame_data_sequence_find",
    ];
    const VARIABLES: &str = "WIRESHARK_VERSION_(MAJOR|MINOR)|ITEM_LABEL_LENGTH|BASE_SHOW_UTF_8_PRINTABLE|COL_(PROTOCOL|INFO|EXPERT)\
        |PI_(MALFORMED|PROTOCOL|UNDECODED|REQUEST_CODE|RESPONSE_CODE|SEQUENCE|CHAT|NOTE|WARN|ERROR)\
        |TL_REQUIRES_(NOTHING|PROTO_TREE)|TH_ACK|MSP_FLAGS_GOT_ALL_SEGMENTS|DESEGMENT_ONE_MORE_SEGMENT|PINFO_HAS_TS\
        |MAX_DECODE_AS_PROMPT_LEN";
    const TYPES: &str = "e_guid_t|ft_framenum_type|field_display_e|srt_data_t|stat_data_t|tcp_multisegment_pdu|tlsinfo\
        |address_type|proto_item|tcpinfo|wtap_rec|export_object_(list|entry)_t|kraft_.*";

    /// The types with bit fields, and the large ones of which Rust reads nothing.
    const OPAQUE: &str = "_frame_data|_packet_info__bindgen_ty_1|wtap_rec|conversation|_srt_stat_table";

    /// The versions in which epan has changed what Rust uses. Each is a `cfg` flag, such as `since_4_4`.
    const CHANGED_IN: [(u32, u32); 4] = [(4, 2), (4, 4), (4, 6), (5, 0)];

    pub(crate) fn build() {
        println!("cargo:rerun-if-changed=wrapper.h");
        println!("cargo:rerun-if-changed={C_FOLDER}");
        let include_paths = find_include_paths();
        let bindings = generate_bindings(&include_paths);
        set_version_flags(&bindings);
        compile_c(&include_paths);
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

    /// Writes the bindings, and returns them.
    fn generate_bindings(include_paths: &[PathBuf]) -> String {
        let bindings = bindgen::Builder::default()
            .header("wrapper.h")
            .clang_args(include_paths.iter().map(|path| format!("-I{}", path.display())))
            .allowlist_function(FUNCTIONS.join("|"))
            .allowlist_var(VARIABLES)
            .allowlist_type(TYPES)
            // Newer headers have a flexible array in `range_t`, for which bindgen generates unsafe methods.
            .wrap_unsafe_ops(true)
            .opaque_type(OPAQUE)
            .prepend_enum_name(false)
            .generate_comments(false)
            .layout_tests(true)
            .derive_debug(false)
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
        let bindings = bindings.to_string();
        fs::write(out, &bindings).expect("OUT_DIR can be written");
        bindings
    }

    /// Sets a flag for each version up to that of the headers.
    fn set_version_flags(bindings: &str) {
        let constant = |name: &str| -> Option<u32> {
            let (_, rest) = bindings.split_once(name)?;
            let (_, value) = rest.split_once(';')?.0.split_once('=')?;
            value.trim().parse().ok()
        };
        let version = constant("WIRESHARK_VERSION_MAJOR").zip(constant("WIRESHARK_VERSION_MINOR"));
        let version = version.expect("ws_version.h has the version");
        for (major, minor) in CHANGED_IN {
            println!("cargo:rustc-check-cfg=cfg(since_{major}_{minor})");
            if version >= (major, minor) {
                println!("cargo:rustc-cfg=since_{major}_{minor}");
            }
        }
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

    fn compile_c(include_paths: &[PathBuf]) {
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
            .compile("kraft_c");
    }

    fn fail(message: &str) -> ! {
        eprintln!("\n{message}\n");
        std::process::exit(1);
    }
}

//! Tests of the published files and of the scripts that install them.

mod published;
mod scripts;

//! Tests of the source code itself: its layers and its boundary to C.

mod boundary;
mod files;
mod imports;
mod layers;

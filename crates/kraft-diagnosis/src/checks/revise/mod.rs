//! The checks that declare no rule, but revise the episodes of other checks at the end of the capture.

pub(super) mod afterwards;
pub(super) mod failed_disks;
pub(super) mod planned;
pub(super) mod unknown_versions;
pub(super) mod victims;

//! Enables the features that make all commands share one build. The tests of this package check the programs and the
//! data of earlier releases.

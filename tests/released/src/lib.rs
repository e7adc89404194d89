//! Enables the features that make all commands share one build. The tests of this package open the data of earlier releases.

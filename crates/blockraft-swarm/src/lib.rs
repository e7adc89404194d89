//! A blockraft node on the IPFS network.

//! Many calls on one channel.

//! Cluster-wide state: bootstrap records, features, producer IDs and controller registrations.
mod activate;
mod controllers;
mod features;
mod producer_ids;

#[cfg(test)]
mod tests;

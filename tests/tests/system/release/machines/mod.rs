//! Further scenarios on whole machines. They use the helpers of [`crate::machines`].

mod apache_site;
mod by_hand;
mod daily_work;
mod detached_batch;
mod fair_teams;
mod firewalls;
mod fixture;
mod fronts;
mod full_disks;
mod half_dead;
mod identity;
mod local_compose;
mod month;
mod older_upgrade;
mod one_machine;
mod one_server;
mod outages;
mod pipeline;
mod ports_and_limits;
mod private_networks;
mod restores;
mod second_year;
mod self_hosting;
mod stories;
mod workflows;

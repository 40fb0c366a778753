//! Further tests with Apache Spark.

use crate::tools::java::spark::follow_the_leader;

#[test]
fn a_job_follows_the_leader_of_a_list() {
    follow_the_leader(|_, masters| masters.list());
}

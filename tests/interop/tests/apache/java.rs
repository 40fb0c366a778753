//! Tests `libmesos.so` with Apache Mesos, by running Apache Spark on it.

use interop::{Master, Mesos};
use tests::process::program;
use tests::spark::{Spark, assert_finishes};

#[test]
fn spark_runs_on_apache_mesos() {
    let (mesos, spark) = (Mesos::install(), Spark::find());
    let folder = tempfile::tempdir().unwrap();
    let master = Master::with_agent(&mesos, &folder.path().join("cluster"));
    // Executors in Java, which our agent would tell where the library is.
    let library = program("libmesos.so");
    let library = format!(
        "spark.executorEnv.MESOS_NATIVE_JAVA_LIBRARY={}",
        library.display()
    );
    let fine = ["spark.mesos.coarse=false", &library];
    for settings in [&[][..], &fine] {
        assert_finishes(spark.start(master.address, folder.path(), settings));
    }
}

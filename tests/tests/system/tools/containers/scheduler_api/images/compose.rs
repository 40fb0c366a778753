//! Applications in the shape of five public files of Docker Compose, each with its database.
//!
//! Four follow the samples `gitea-postgres`, `flask-redis`, `spring-postgres` and `nginx-nodejs-redis` of Docker's
//! awesome-compose, and one that of Miniflux. The databases and nginx are real. A script stands in for each
//! application: it finds its database by the application's own settings, and serves the answer to a query.

use std::fs;
use std::process::Command;

use tests::images::servers;

use super::{ImageHost, PROVIDER};
use crate::loopback::scheduler_api::eventually;

/// The stand-ins, each with the command that asks its database.
#[rustfmt::skip]
const APPLICATIONS: [(&str, &str); 5] = [
    ("gitea", "psql -Atc \"select 'gitea'\" postgres://$DB_USER:$DB_PASSWD@$DB_HOST/postgres"),
    ("flask", "redis-cli -h $REDIS_HOST -p $REDIS_PORT echo flask"),
    ("spring", "PGPASSWORD=$(cat /run/secrets/db-password) psql -U postgres -Atc \"select 'spring'\" ${SPRING_DATASOURCE_URL#jdbc:}"),
    ("node", "redis-cli -u $2 echo node"),
    ("miniflux", "psql -Atc 'table feeds' $DATABASE_URL"),
];

const SERVICES: &str = r#"
- service: gitea/db
  image: postgres
  mem: 256
  env: {POSTGRES_USER: gitea, POSTGRES_PASSWORD: gitea}
  volumes: [{path: /data, size: 200}]
  ports: [{container: 5432}]
  health: {}
- service: gitea/gitea
  image: gitea
  uses: [db]
  env: {DB_HOST: "${DB_ADDRESS}", DB_USER: gitea, DB_PASSWD: gitea}
  ports: [{container: 3000, publish: 8001}]

- service: flask/redis
  image: redis
  ports: [{container: 6379}]
  health: {}
- service: flask/web
  image: flask
  uses: [redis]
  ports: [{container: 3000, publish: 8002}]

- service: spring/db
  image: postgres
  mem: 256
  env: {POSTGRES_PASSWORD_FILE: /run/secrets/db-password}
  volumes: [{path: /data, size: 200}, &password {path: /run/secrets/db-password, secret: spring/db-password}]
  ports: [{container: 5432}]
  health: {}
- service: spring/backend
  image: spring
  uses: [db]
  env: {SPRING_DATASOURCE_URL: "jdbc:postgresql://${DB_HOST}:${DB_PORT}/postgres"}
  volumes: [*password]
  ports: [{container: 3000, publish: 8003}]

- service: node/redis
  image: redis
  command: [--appendonly, "yes"]
  ports: [{container: 6379}]
  health: {}
- service: node/web
  image: node
  instances: 2
  uses: [redis]
  command: [--redis, "redis://${REDIS_ADDRESS}"]
  ports: [{container: 3000}]
  health: /
- service: node/nginx
  image: nginx
  uses: [web]
  files: {path: conf.d, template: true}
  volumes: [{path: /etc/nginx/conf.d, host: conf.d}]
  ports: [{container: 80, publish: 8004}]

- service: miniflux/db
  image: postgres
  mem: 256
  env_file: miniflux.env
  volumes: [{path: /data, size: 200}]
  ports: [{container: 5432}]
  health: {}
- job: miniflux/migrate
  image: miniflux
  uses: [db]
  entrypoint: [psql, -c, "create table feeds as select 'miniflux'"]
  command: [&url "postgres://miniflux:secret@${DB_ADDRESS}/postgres"]
- service: miniflux/miniflux
  image: miniflux
  uses: [db]
  after: [migrate]
  env: {DATABASE_URL: *url}
  ports: [{container: 3000, publish: 8005}]
"#;

#[test]
fn five_applications_from_compose_reach_their_databases() {
    let machine = ImageHost::start();
    let folder = machine.folder.path();
    servers::postgres().save(folder, "postgres");
    servers::redis().save(folder, "redis");
    servers::nginx().save(folder, "nginx");
    for (name, query) in APPLICATIONS {
        servers::client(&format!(
            "{query} > /tmp/index.html; exec httpd -f -p 3000 -h /tmp"
        ))
        .save(folder, name);
    }
    let _agent = machine.add_agent(5051, &[PROVIDER]);
    fs::create_dir(folder.join("conf.d")).unwrap();
    for (name, text) in [
        ("services.yaml", SERVICES),
        (
            "miniflux.env",
            "POSTGRES_USER=miniflux\nPOSTGRES_PASSWORD='secret'\n",
        ),
        (
            "conf.d/web.conf",
            "server { listen 80; location / { proxy_pass http://${WEB_ADDRESS}; } }",
        ),
    ] {
        fs::write(folder.join(name), text).unwrap();
    }
    machine.mesos(0, "secret set spring/db-password", "rosebud");
    let printed = machine.mesos(
        0,
        &format!("deploy --timeout=3m {}/services.yaml", folder.display()),
        "",
    );
    assert!(!printed.contains("warning"), "{printed}");
    for ((name, _), port) in APPLICATIONS.into_iter().zip(8001..) {
        let url = format!("http://{}:{port}/", machine.master.ip());
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--noproxy", "*", &url]);
        eventually(name, || {
            curl.output().unwrap().stdout.trim_ascii() == name.as_bytes()
        });
    }
}

use super::Case;

const STAGE: &str = "environment: {STAGE: '${STAGE:-default}'}";

#[track_caller]
fn assert_wanted(case: &Case) {
    assert_eq!(case.definition("web")["env"]["STAGE"], "wanted");
}

#[test]
fn a_variable_names_the_files_of_variables() {
    let mut case = Case::web(STAGE)
        .with(".env", "STAGE=laptop")
        .with("live.env", "STAGE=wanted");
    let variable = ("COMPOSE_ENV_FILES".to_owned(), "live.env".to_owned());
    case.options.environment.extend([variable]);
    assert_wanted(&case);
}

#[test]
fn an_env_file_that_is_named_again_keeps_its_place() {
    let case = Case::web("env_file: [base.env, site.env, base.env]");
    assert_wanted(
        &case
            .with("base.env", "STAGE=default")
            .with("site.env", "STAGE=wanted"),
    );
}

#[test]
fn an_included_project_has_its_own_variables() {
    let case = Case::new("include: [part/compose.yaml]").with(
        "part/compose.yaml",
        "services: {web: {image: a, environment: [STAGE]}}",
    );
    assert_wanted(&case.with("part/.env", "STAGE=wanted"));
}

#[test]
fn the_folder_to_which_a_variable_leads_has_its_own_variables() {
    let mut case = Case::web("")
        .with(".env", "COMPOSE_FILE=part/compose.yaml")
        .with("part/.env", "STAGE=wanted")
        .with(
            "part/compose.yaml",
            &format!("services: {{web: {{image: a, {STAGE}}}}}"),
        );
    case.options.paths = vec![".".into()];
    assert_wanted(&case);
}

#[test]
fn an_empty_profile_is_no_profile() {
    assert_wanted(&Case::web(
        "profiles: ['${ONLY_WITH:-}'], environment: [STAGE=wanted]",
    ));
}

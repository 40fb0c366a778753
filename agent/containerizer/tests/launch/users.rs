//! Containers of other users.

use super::*;

#[tokio::test]
async fn an_unknown_user_is_refused() {
    let fixture = Fixture::new();
    let mut config = fixture.config("c", "true");
    config.user = Some("no-such-user".into());
    let error = fixture.containerizer.launch(config).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "user 'no-such-user' does not exist on this agent"
    );
}

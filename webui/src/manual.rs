//! A page of the manual.

use askama::Template;
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd, html};

/// A file of the folder `docs`. Its links to other files work, since the pages have the files' paths.
#[derive(Debug, Clone, Template)]
#[template(path = "manual.html")]
pub struct ManualView {
    /// The file's content.
    pub markdown: String,
    /// Beginning of all links.
    pub root: String,
}

impl ManualView {
    /// Leaves out the file's own HTML, which has only comments for the manual's tests.
    fn html(&self) -> String {
        let mut events: Vec<Event<'_>> = Vec::new();
        let mut heading = 0;
        for event in Parser::new_ext(&self.markdown, Options::ENABLE_TABLES) {
            match event {
                Event::Html(_) | Event::InlineHtml(_) => continue,
                Event::Start(Tag::Heading { .. }) => heading = events.len(),
                Event::End(TagEnd::Heading(_)) => {
                    if let Some([Event::Start(Tag::Heading { id, .. }), title @ ..]) =
                        events.get_mut(heading..)
                    {
                        *id = Some(anchor(title).into());
                    }
                }
                _ => {}
            }
            events.push(event);
        }
        let mut page = String::new();
        html::push_html(&mut page, events.into_iter());
        page
    }
}

/// Returns the ID by which links name a heading: its words in lower case, joined by hyphens.
fn anchor(title: &[Event<'_>]) -> String {
    let characters = title.iter().flat_map(|event| match event {
        Event::Text(text) | Event::Code(text) => text.chars(),
        _ => "".chars(),
    });
    let kept =
        characters.filter(|character| character.is_alphanumeric() || " -_".contains(*character));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headings_get_their_anchors_and_html_is_left_out() {
        let page = ManualView {
            markdown: "## Use `mesos run`, twice\n\n<script>x</script>\n\n`<b>`".to_owned(),
            root: String::new(),
        };
        let expected = "<h2 id=\"use-mesos-run-twice\">Use <code>mesos run</code>, twice</h2>\n<p><code>&lt;b&gt;</code></p>\n";
        assert_eq!(page.html(), expected);
    }
}

//! A framework's summary of its work, for the top of the master's front page.

use std::ops::Deref;

use askama::Template;
use serde::{Deserialize, Serialize};

use crate::ClusterView;
use crate::links::encode_path;
use crate::pages::since;

/// The label of a framework with the path of its [`Summary`], below its `webui_url`.
pub const SUMMARY_LABEL: &str = "summary_path";

/// The label of a framework with the address of its pages for browsers, if that is not its `webui_url`.
pub const PUBLIC_URL_LABEL: &str = "public_url";

/// The most important parts of a framework's work, as it serves them in JSON.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Summary {
    /// The heading, such as "Services and jobs".
    pub title: String,
    /// The number of all parts.
    pub total: usize,
    /// The parts that need attention most. The page shows up to [`Self::MAX_ITEMS`].
    pub items: Vec<SummaryItem>,
}

/// A part of a framework's work.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SummaryItem {
    /// Its name.
    pub name: String,
    /// Its state, in a few words.
    pub text: String,
    /// Whether somebody must look at it.
    pub is_troubled: bool,
    /// The path of its page, below the framework's.
    pub path: String,
}

/// The section of a framework that offers a summary.
#[derive(Debug, Clone, Default, Template)]
#[template(path = "summary.html")]
pub struct SummaryView {
    /// The framework's name.
    pub framework: String,
    /// The address of its pages, without a final slash.
    pub url: String,
    /// Its summary. `None` if it needs a login, or does not answer.
    pub summary: Option<Summary>,
}

/// The master's front page, which begins with the summaries.
#[derive(Debug, Clone, Template)]
#[template(path = "front.html")]
pub struct FrontView {
    /// The rest of the page.
    pub overview: ClusterView,
    /// The frameworks that offer one.
    pub summaries: Vec<SummaryView>,
}

/// The template extends that of the overview, and so reads its fields.
impl Deref for FrontView {
    type Target = ClusterView;

    fn deref(&self) -> &ClusterView {
        &self.overview
    }
}

impl Summary {
    /// Maximum number of items that are shown.
    pub const MAX_ITEMS: usize = 10;
}

impl SummaryView {
    fn is_cut(&self) -> bool {
        (self.summary.as_ref()).is_some_and(|summary| summary.total > Summary::MAX_ITEMS)
    }

    fn link(&self, item: &SummaryItem) -> String {
        format!(
            "{}/{}",
            self.url,
            encode_path(item.path.trim_start_matches('/'))
        )
    }
}

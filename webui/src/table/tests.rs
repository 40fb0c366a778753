use super::*;

type Item = (String, Option<f64>);

/// Returns a table of 120 items. The size of item `i` is `7 i mod 120`, and unknown for item 1.
fn table(parameters: &[(&str, &'static str)]) -> Table {
    let listing: Listing<Item> = Listing {
        noun: "items",
        columns: vec![Column {
            name: "size",
            title: "Size",
            class: "n",
            key: |item| Key::Number(item.1),
            cell: |item, _| Cell::text(item.1.unwrap_or(-1.0)),
        }],
        default_sort: "size",
        state: |item| match item.1 {
            None => "unknown",
            Some(size) if size < 20.0 => "small",
            Some(_) => "large",
        },
        groups: &[("known", |state| state != "unknown")],
        is_found: |item, search| any_contains(&[&item.0], search),
    };
    let size = |number: u32| (number != 1).then_some(f64::from(number * 7 % 120));
    let items = (0..120).map(|number| (format!("Item {number}"), size(number)));
    let query = Query::parse("./x".to_owned(), |name| {
        let found = parameters.iter().find(|(known, _)| *known == name);
        found.map(|(_, value)| *value)
    });
    let (root, now) = (None, 0.0);
    listing.table(items, &query, &Frame { root, now })
}

fn sizes(table: &Table) -> Vec<i32> {
    let rows = table.rows.iter();
    rows.map(|row| row[0].1.text.parse().unwrap()).collect()
}

#[test]
fn pages_together_have_each_row_once_and_unknown_values_last() {
    let known = || (0..120).filter(|size| *size != 7);
    for (order, mut expected) in [
        ("asc", Vec::from_iter(known())),
        ("desc", Vec::from_iter(known().rev())),
    ] {
        expected.push(-1);
        let pages = ["1", "2", "3"].map(|page| sizes(&table(&[("order", order), ("page", page)])));
        assert_eq!(pages.concat(), expected);
    }
}

#[test]
fn links_keep_the_rest_of_the_query() {
    let table = table(&[("q", " ITEM "), ("state", "known"), ("page", "2")]);
    assert_eq!(table.previous.unwrap(), "./x?q=item&state=known");
    assert_eq!(table.next.unwrap(), "./x?q=item&state=known&page=3");
    let reversed = "./x?q=item&state=known&sort=size&order=asc";
    assert_eq!(table.headings[0].href, reversed);
    let filters = table.filters.iter();
    let counts: Vec<_> = filters.map(|it| (it.name.as_str(), it.count)).collect();
    let states = [("large", 100), ("small", 19), ("unknown", 1)];
    assert_eq!(counts[..2], [("all", 120), ("known", 119)]);
    assert_eq!(counts[2..], states);
}

#[test]
fn odd_parameters_give_a_table() {
    let last = table(&[("page", "18446744073709551615"), ("sort", "?")]);
    assert_eq!((last.skipped, last.rows.len(), last.next), (100, 20, None));
    assert_eq!(table(&[("page", "-1")]).skipped, 0);
    let none = table(&[("state", "nonsense")]);
    assert!(none.rows.is_empty() && none.filters.last().unwrap().is_chosen);
    assert_eq!(table(&[("q", "item 11")]).total, 11);
}

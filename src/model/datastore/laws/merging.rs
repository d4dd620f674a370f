//! The laws of merging an edit into a newer revision.

use super::*;
use crate::datastore::candidate::merge::ChangedTree;

#[test]
fn merging_agrees_with_repeating_the_edit_on_the_new_head() {
    let (mut all, mut anew) = (0, 0);
    for_random(|random| {
        let base = random.tree();
        let (ours, theirs) = (random.edit(), random.edit());
        let Ok(head) = apply_edit(random.schema, &base, &theirs) else { return };
        let Ok(edited) = apply_edit(random.schema, &base, &ours) else { return };
        let on_base = ChangedTree { tree: &edited.tree, footprint: &edited.footprint };
        let steps = Steps::only(u64::MAX);
        let merged = merge(random.schema, &base, on_base, &head.tree, &steps).unwrap();
        let Some(merged) = merged.filter(|_| !edited.has_preconditions) else {
            anew += 1;
            return;
        };
        let context = || format!("{} {ours:#?} {theirs:#?}", show(random.schema, &base));
        match apply_edit(random.schema, &head.tree, &ours) {
            Ok(repeated) => assert_eq!(merged, repeated.tree, "{}", context()),
            Err(error) => panic!("{} {}", show_error(random.schema, &error), context()),
        }
        all += u64::from(head.tree != base && edited.tree != base);
    });
    assert!(all > ROUNDS / 20 && anew > ROUNDS / 20, "{all} {anew}");
}

/// Checks examples in which an edit must be evaluated again, because of what others have changed.
#[test]
fn an_edit_that_could_fail_on_the_new_head_is_not_merged() {
    for (base, ours, theirs) in [
        ("", "c{ l[a]:create{ v=1 } }", "c{ l[a]{ v=1 } }"),
        ("", "c{ x=1:create }", "c{ x=1 }"),
        ("", "c:create{ x=1 }", "c{ d=1 }"),
        ("c{ l[a] }", "c{ l[a]:delete }", "c{ l[a]:remove }"),
        ("c{ l[a] }", "none: c{ l[a] x=1:merge }", "c{ l[a]:remove }"),
        ("c{ d=1 }", "none: c{ d=1 x=1:merge }", "c{ d:remove }"),
        ("c{ ll=1 }", "none: c{ ll=1 x=1:merge }", "c{ ll=1:remove }"),
        ("c{ p{} }", "none: c{ p{} x=1:merge }", "c{ p:remove }"),
        ("c{ u[a] }", "c{ u[b]@before=a }", "c{ u[a]:remove }"),
        ("", "c{ a1=1 }", "c{ bc{ b1=1 } }"),
    ] {
        let (schema, base) = (schema(), tree(base));
        let made = |text: &str| apply_edit(&schema, &base, &edit(text)).unwrap();
        let (ours_on_base, head) = (made(ours), made(theirs).tree);
        let steps = Steps::only(u64::MAX);
        let changed = ChangedTree { tree: &ours_on_base.tree, footprint: &ours_on_base.footprint };
        let merged = merge(&schema, &base, changed, &head, &steps).unwrap();
        assert!(ours_on_base.has_preconditions || merged.is_none(), "{ours} beside {theirs}");
    }
}

//! The entry points of a Python project, such as `shop = "shop.cli:run"`, as uses by its manifest.

use crate::languages::FileFacts;
use crate::languages::builder::Builder;
use crate::languages::ir::{Expr, Locator, Name, UseKind};

/// Of one manifest. One with more is partial.
const ENTRY_POINTS_MAX: usize = 2_048;

/// Each target is `MODULE` or `MODULE:OBJECT`, which `[EXTRAS]` may follow.
pub(super) fn uses(text: &str, targets: &[String]) -> FileFacts {
    let mut b = Builder::new(text);
    b.facts.is_truncated = targets.len() > ENTRY_POINTS_MAX;
    for target in targets.iter().take(ENTRY_POINTS_MAX) {
        let at = text.find(target.as_str()).unwrap_or_default() as u32;
        let target = target.split('[').next().unwrap_or_default();
        let (module, object) = target.split_once(':').unwrap_or((target, ""));
        let mut packages = names(module);
        let Some(top) = packages.next() else { continue };
        let mut value = b.locate(Locator::Python, top);
        for name in packages {
            value = b.add(Expr::Path(value, Name::of(name)));
        }
        b.refer(UseKind::Import, value, at);
        for name in names(object) {
            value = b.add(Expr::Member(value, Name::of(name)));
        }
        if let Some(name) = names(object).last() {
            b.import(value, name, name, at);
        }
    }
    b.finish()
}

fn names(dotted: &str) -> impl Iterator<Item = &str> {
    dotted.split('.').map(str::trim).filter(|it| !it.is_empty())
}

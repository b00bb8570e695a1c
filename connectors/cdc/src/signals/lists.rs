//! Interned table lists. A list can be long and thousands of records can be in flight, so their
//! offsets refer to it by number. The number is expanded to the full list only when an offset is
//! committed.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_api::json::Json;
use parking_lot::Mutex;

use crate::incremental::TABLES;

/// The table lists that in-flight offsets refer to, shared by a reader and its task.
#[derive(Clone, Default)]
pub struct TableLists(Arc<Mutex<BTreeMap<i64, Arc<str>>>>);

impl TableLists {
    /// Returns the number of `list`, which must be the latest list.
    pub(super) fn number(&self, list: &Arc<str>) -> i64 {
        let mut lists = self.0.lock();
        let number = match lists.last_key_value() {
            Some((number, last)) if Arc::ptr_eq(last, list) => return *number,
            Some((number, _)) => number + 1,
            None => 0,
        };
        lists.insert(number, Arc::clone(list));
        number
    }

    /// Expands the list number in an offset that is about to be committed.
    pub fn expand_offset(&self, mut offset: Json) -> Json {
        if let Json::Object(members) = &mut offset
            && let Some((_, value)) = members.iter_mut().find(|(name, _)| name == TABLES)
            && let Some(list) =
                value.as_i64().and_then(|number| self.0.lock().get(&number).cloned())
        {
            *value = Json::from(&*list);
        }
        offset
    }

    /// Drops all lists older than the one in an acknowledged record's offset.
    pub fn acknowledged(&self, offset: &Json) {
        if let Some(number) = offset.get(TABLES).and_then(Json::as_i64) {
            self.0.lock().retain(|known, _| *known >= number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_kept_until_a_later_one_is_acknowledged() {
        let lists = TableLists::default();
        let first: Arc<str> = "[1]".into();
        let second: Arc<str> = "[2]".into();
        let offsets = [&first, &first, &second]
            .map(|list| Json::object([(TABLES, Json::Integer(lists.number(list)))]));
        lists.acknowledged(&offsets[0]);
        assert_eq!(lists.expand_offset(offsets[1].clone()).get(TABLES), Some(&Json::from("[1]")));
        lists.acknowledged(&offsets[2]);
        assert_eq!(lists.expand_offset(offsets[2].clone()).get(TABLES), Some(&Json::from("[2]")));
        assert_eq!(lists.0.lock().len(), 1);
    }
}

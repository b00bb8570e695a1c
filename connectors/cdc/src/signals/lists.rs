//! Interned table lists. A list can be long and thousands of records can be in flight, so their
//! offsets refer to it by number. The number is expanded to the full list only when an offset is
//! committed.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_api::json::Json;
use parking_lot::Mutex;

use crate::key_widths::KeyWidths;

/// Offset field that holds the source's description of the captured tables.
pub(super) const INVENTORY: &str = "captured_tables";

/// Returns the source's description of the captured tables in a stored offset.
pub fn inventory_of(offset: &Json) -> Option<&str> {
    offset.get(INVENTORY)?.as_str()
}

/// The values of one offset field, by number.
type Versions = BTreeMap<i64, Arc<str>>;

/// The table lists that in-flight offsets refer to, shared by a reader and its task.
#[derive(Clone, Default)]
pub struct TableLists {
    fields: Arc<Mutex<BTreeMap<&'static str, Versions>>>,
    /// This list only grows, so every offset gets its latest version.
    key_widths: KeyWidths,
}

impl TableLists {
    pub(super) fn new(key_widths: KeyWidths) -> TableLists {
        TableLists { fields: Arc::default(), key_widths }
    }

    /// Returns the number of `list`, which must be the latest value of the offset field.
    pub(super) fn number(&self, field: &'static str, list: &Arc<str>) -> i64 {
        let mut fields = self.fields.lock();
        let lists = fields.entry(field).or_default();
        let number = match lists.last_key_value() {
            Some((number, last)) if Arc::ptr_eq(last, list) => return *number,
            Some((number, _)) => number + 1,
            None => 0,
        };
        lists.insert(number, Arc::clone(list));
        number
    }

    /// Expands the list numbers in an offset that is about to be committed, and adds the widths of
    /// the tables' keys.
    pub fn expand_offset(&self, mut offset: Json) -> Json {
        let Json::Object(members) = &mut offset else { return offset };
        let fields = self.fields.lock();
        for (name, value) in &mut *members {
            if let Some(lists) = fields.get(name.as_str())
                && let Some(list) = value.as_i64().and_then(|number| lists.get(&number))
            {
                *value = Json::from(&**list);
            }
        }
        members.extend(self.key_widths.offset_field());
        offset
    }

    /// Drops all lists older than those in an acknowledged record's offset.
    pub fn acknowledged(&self, offset: &Json) {
        for (field, lists) in self.fields.lock().iter_mut().filter(|(_, lists)| lists.len() > 1) {
            if let Some(number) = offset.get(field).and_then(Json::as_i64) {
                lists.retain(|known, _| *known >= number);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::incremental::TABLES;

    #[test]
    fn lists_are_kept_until_a_later_one_is_acknowledged() {
        let lists = TableLists::default();
        let first: Arc<str> = "[1]".into();
        let second: Arc<str> = "[2]".into();
        let offsets = [&first, &first, &second]
            .map(|list| Json::object([(TABLES, Json::Integer(lists.number(TABLES, list)))]));
        lists.acknowledged(&offsets[0]);
        assert_eq!(lists.expand_offset(offsets[1].clone()).get(TABLES), Some(&Json::from("[1]")));
        lists.acknowledged(&offsets[2]);
        assert_eq!(lists.expand_offset(offsets[2].clone()).get(TABLES), Some(&Json::from("[2]")));
        assert_eq!(lists.fields.lock()[TABLES].len(), 1);
    }
}

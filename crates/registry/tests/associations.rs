//! Tests strong and weak associations between topics and subjects.

use ottla_registry::state::associations::{
    AssociationFilter, AssociationRequest, AssociationsRequest, Lifecycle, Operation,
    OperationsRequest,
};
use ottla_registry::state::{Entry, Registry, Request, SchemaRequest, Subject};

const INT: &str = "\"int\"";

fn schema(text: &str) -> Option<SchemaRequest> {
    Some(SchemaRequest { schema: text.to_owned(), ..SchemaRequest::default() })
}

fn association(kind: &str, subject: Option<&str>, text: Option<&str>) -> AssociationRequest {
    AssociationRequest {
        subject: subject.map(str::to_owned),
        association_type: Some(kind.to_owned()),
        schema: text.and_then(schema),
        ..AssociationRequest::default()
    }
}

fn topic_request(name: &str, associations: Vec<AssociationRequest>) -> AssociationsRequest {
    AssociationsRequest {
        resource_name: name.to_owned(),
        resource_namespace: "lkc".to_owned(),
        resource_id: Some(format!("id-{name}")),
        associations,
        ..AssociationsRequest::default()
    }
}

struct State(Registry);

impl State {
    fn apply(&mut self, entries: &[Entry]) {
        for entry in entries {
            let (key, value) = entry.encode();
            assert_eq!(Entry::decode(&key, value.as_deref()).expect("valid").as_ref(), Some(entry));
            self.0.apply_entry(entry);
        }
    }

    fn register(&mut self, subject: &str, text: &str) {
        let subject = Subject::parse(subject);
        let schema = schema(text).expect("valid");
        self.change(Request::Register { subject, schema, id: None, version: None })
            .expect("the request is accepted");
    }

    fn change(&mut self, request: Request) -> Result<(), u32> {
        let (_, entries) = self.0.decide_change(request).map_err(|error| error.number)?;
        self.apply(&entries);
        Ok(())
    }

    /// Returns the subjects of the created or updated associations, or the error code.
    fn associate(
        &mut self,
        request: AssociationsRequest,
        is_create: bool,
    ) -> Result<Vec<String>, u32> {
        let decided = self.0.associate(".", request, is_create, false);
        let (response, entries) = decided.map_err(|error| error.number)?;
        self.apply(&entries);
        Ok(response.associations.into_iter().map(|found| found.association.subject).collect())
    }

    fn dissociate(&mut self, name: &str, cascade: bool) -> Result<(), u32> {
        let resource_id = Some(format!("id-{name}"));
        let filter = AssociationFilter { resource_id, ..AssociationFilter::default() };
        let entries = self.0.dissociate(&filter, cascade, false).map_err(|error| error.number)?;
        self.apply(&entries);
        Ok(())
    }

    fn subjects(&self) -> Vec<String> {
        self.0.subjects(true).map(|subject| subject.to_string()).collect()
    }
}

#[test]
fn strong_association_creates_and_deletes_its_schema() {
    let mut state = State(Registry::default());
    let both =
        || vec![association("key", None, Some(INT)), association("value", None, Some("\"long\""))];
    let made = state.associate(topic_request("orders", both()), true);
    assert_eq!(made, Ok(vec![":.lkc:orders-key".to_owned(), ":.lkc:orders-value".to_owned()]));
    assert_eq!(state.subjects(), [":.lkc:orders-key", ":.lkc:orders-value"]);
    // Repeating the request changes nothing, and a different schema is rejected.
    assert_eq!(state.associate(topic_request("orders", both()), true), Ok(Vec::new()));
    let other = vec![association("value", None, Some("\"double\""))];
    assert_eq!(state.associate(topic_request("orders", other), true), Err(40903));
    let subject = Subject::parse(":.lkc:orders-value");
    let delete = Request::DeleteSubject { subject, permanent: false };
    assert_eq!(state.change(delete), Err(40904));
    assert_eq!(state.dissociate("orders", false), Err(40908));
    assert_eq!(state.dissociate("orders", true), Ok(()));
    assert_eq!(state.subjects(), Vec::<String>::new());
    assert_eq!(state.dissociate("orders", true), Err(40410));
}

#[test]
fn weak_association_borrows_a_subject() {
    let mut state = State(Registry::default());
    let weak = |subject: &str| vec![association("value", Some(subject), None)];
    assert_eq!(state.associate(topic_request("a", weak("shared")), true), Err(40907));
    state.register("shared", INT);
    assert_eq!(
        state.associate(topic_request("a", weak("shared")), true),
        Ok(vec!["shared".to_owned()])
    );
    assert_eq!(
        state.associate(topic_request("b", weak("shared")), false),
        Ok(vec!["shared".to_owned()])
    );
    assert_eq!(state.associate(topic_request("b", weak(":.lkc:b-value")), true), Err(42212));
    let strong = vec![association("key", None, Some(INT))];
    assert_eq!(
        state.associate(topic_request("a", strong), true),
        Err(42212),
        "the two kinds cannot be mixed"
    );
    assert_eq!(state.dissociate("a", false), Ok(()));
    assert_eq!(state.subjects(), ["shared"]);
}

#[test]
fn requests_that_contradict_themselves_are_rejected() {
    let mut state = State(Registry::default());
    state.register("s", INT);
    let weak_with_schema = AssociationRequest {
        lifecycle: Some(Lifecycle::Weak),
        ..association("value", None, Some(INT))
    };
    let unfrozen =
        AssociationRequest { frozen: Some(false), ..association("value", None, Some(INT)) };
    for (associations, reason) in [
        (vec![], "none"),
        (vec![association("other", None, Some(INT))], "another type"),
        (vec![association("value", None, None)], "no subject"),
        (
            vec![association("value", Some("s"), None), association("value", Some("s"), None)],
            "twice",
        ),
        (vec![weak_with_schema], "weak, with a schema"),
        (vec![unfrozen], "strong, and not frozen"),
    ] {
        assert_eq!(state.associate(topic_request("t", associations), true), Err(42212), "{reason}");
    }
    let dotted = topic_request("a.b", vec![association("value", Some("s"), None)]);
    assert_eq!(state.associate(dotted, true), Err(42212));
}

#[test]
fn several_changes_of_a_topic_are_made_together_or_not_at_all() {
    let mut state = State(Registry::default());
    state.register("s", INT);
    let request = |operations| OperationsRequest {
        resource_name: "t".to_owned(),
        resource_namespace: "lkc".to_owned(),
        resource_id: Some("1".to_owned()),
        operations,
        ..OperationsRequest::default()
    };
    let create = || Operation::Create(association("key", Some("s"), None));
    let missing = Operation::Upsert(association("value", Some("missing"), None));
    let rejected = state.0.change_associations(".", request(vec![create(), missing]), false);
    assert_eq!(rejected.unwrap_err().number, 40907);
    let (response, entries) =
        state.0.change_associations(".", request(vec![create()]), false).unwrap();
    assert_eq!(response.associations.len(), 1);
    state.apply(&entries);
    let delete = Operation::Delete { association_type: Some("key".to_owned()), cascade: false };
    let (response, entries) =
        state.0.change_associations(".", request(vec![delete]), false).unwrap();
    assert_eq!((response.associations.len(), entries.len()), (0, 1));
    let unnamed = OperationsRequest { resource_id: None, ..request(vec![create()]) };
    assert_eq!(state.0.change_associations(".", unnamed, false).unwrap_err().number, 42212);
}

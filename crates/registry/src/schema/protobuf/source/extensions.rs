//! Removes extensions and custom options from a file, for the format `ignore_extensions`.

use super::{Setting, Source, Type};

impl Source {
    /// Returns a copy of the file without extensions, extension ranges and custom options.
    /// Confluent's own options are kept.
    pub(in crate::schema::protobuf) fn without_extensions(&self) -> Self {
        let mut source = Self { extends: Vec::new(), ..self.clone() };
        strip_options(&mut source.options);
        source.types.iter_mut().for_each(strip_type);
        for service in &mut source.services {
            strip_options(&mut service.options);
            service.methods.iter_mut().for_each(|method| strip_options(&mut method.options));
        }
        source
    }
}

fn strip_type(kind: &mut Type) {
    match kind {
        Type::Message(message) => {
            message.extends.clear();
            message.extensions.clear();
            strip_options(&mut message.options);
            let mut fields = vec![&mut message.fields];
            fields.extend(message.groups.iter_mut().map(|group| &mut group.fields));
            for oneof in &mut message.oneofs {
                strip_options(&mut oneof.options);
                fields.push(&mut oneof.fields);
                fields.extend(oneof.groups.iter_mut().map(|group| &mut group.fields));
            }
            fields.into_iter().flatten().for_each(|field| strip_options(&mut field.options));
            message.types.iter_mut().for_each(strip_type);
        }
        Type::Enumeration(enumeration) => {
            strip_options(&mut enumeration.options);
            enumeration.constants.iter_mut().for_each(|value| strip_options(&mut value.options));
        }
    }
}

fn strip_options(options: &mut Vec<Setting>) {
    options.retain(|option| {
        !option.is_custom || option.name.trim_start_matches('.').starts_with("confluent.")
    });
}

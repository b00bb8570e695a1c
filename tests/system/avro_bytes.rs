//! The encoding of keys and values whose whole Avro schema is `"bytes"`.

use std::collections::BTreeMap;
use std::sync::Arc;

use harness::test_cluster::TestCluster;
use ottla_serializers::settings::LEGACY_AVRO_BYTES;
use ottla_serializers::{
    Deserializer, Field, ReaderSettings, RegistryClient, RegistryClientConfig, Schema, SchemaType,
    Serializer, WriterSettings,
};

#[tokio::test]
async fn serializers_use_a_length_only_with_the_legacy_setting() {
    let cluster = TestCluster::start(&["--with=registry"]);
    let config = RegistryClientConfig::new(&cluster.http_address("schema_registry").to_string());
    let registry = Arc::new(RegistryClient::new(config).unwrap());
    let legacy = BTreeMap::from([(LEGACY_AVRO_BYTES.to_owned(), "true".to_owned())]);
    // The value begins with a byte that looks like the length of the rest.
    let value = [2_u8, 7];
    for (properties, expected) in [(BTreeMap::new(), &value[..]), (legacy, &[4, 2, 7])] {
        let schema = Schema::new(SchemaType::Avro, r#""bytes""#);
        let settings = WriterSettings::from_properties(Field::Value, &properties).unwrap();
        let serializer = Serializer::with_settings(Arc::clone(&registry), schema, settings);
        let bytes = serializer.serialize("blobs", &value).await.unwrap();
        assert_eq!(&bytes[5..], expected);

        let settings = ReaderSettings::from_properties(Field::Value, &properties).unwrap();
        let deserializer = Deserializer::with_settings(Arc::clone(&registry), settings);
        assert_eq!(deserializer.deserialize::<Vec<u8>>("blobs", &bytes).await.unwrap(), value);
    }
}

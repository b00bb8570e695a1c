"""Every path that the RestService of Confluent's Java client requests, with its parameters."""

import json
import uuid

import httpx
import pytest
from instance import Instance

AVRO = json.dumps({"type": "record", "name": "R", "fields": [{"name": "a", "type": "int", "confluent:tags": ["PII"]}]})
PROTOBUF = 'syntax = "proto3"; message M { int32 a = 1 [(custom) = 1]; }'
SCHEMA = {"schema": AVRO}
RESOURCE = {"resourceName": "t", "resourceNamespace": "n", "resourceId": "7"}
ASSOCIATION = {"subject": "s", "associationType": "value", "lifecycle": "WEAK"}
TAGS = {"tagsToAdd": [{"schemaEntity": {"entityPath": "R.a", "entityType": "sr_field"}, "tags": ["NEW"]}]}
PAGE = "offset=0&limit=5"
FILTER = f"resourceType=topic&associationType=value&lifecycle=WEAK&{PAGE}"

# The method, the path, the body, and a part of the response. GUID stands for the GUID of schema 1.
REQUESTS = [
    ("GET", "/v1/metadata/id", None, "kafka-cluster"),
    ("GET", "/v1/metadata/version", None, "commitId"),
    ("GET", "/v1/metadata/deployment", None, "attributes"),
    ("POST", "/subjects/s/versions?normalize=false&force=true", SCHEMA, '"id":1'),
    ("POST", "/subjects/p/versions?normalize=false", {"schemaType": "PROTOBUF", "schema": PROTOBUF}, '"id":2'),
    ("POST", "/subjects/s?normalize=false&deleted=false", SCHEMA, '"version":1'),
    ("POST", "/compatibility/subjects/s/versions/latest?normalize=false&verbose=true", SCHEMA, "true"),
    ("POST", "/compatibility/subjects/s/versions/?normalize=false&verbose=true", SCHEMA, "true"),
    ("PUT", "/config", {"compatibility": "FULL"}, "FULL"),
    ("GET", "/config?defaultToGlobal=false", None, "FULL"),
    ("PUT", "/config/nick", {"alias": "s"}, '"alias":"s"'),
    ("GET", "/config/s?defaultToGlobal=true", None, "FULL"),
    ("PUT", "/mode?force=false", {"mode": "READWRITE"}, "READWRITE"),
    ("GET", "/mode?defaultToGlobal=false", None, "READWRITE"),
    ("PUT", "/mode/s?force=false", {"mode": "READONLY"}, "READONLY"),
    ("GET", "/mode/s?defaultToGlobal=false", None, "READONLY"),
    ("DELETE", "/mode/s?recursive=true", None, "READONLY"),
    ("DELETE", "/mode", None, "READWRITE"),
    ("GET", f"/schemas?subjectPrefix=s&aliases=true&deleted=false&latestOnly=true&ruleType=&{PAGE}", None, '"aliases":["nick"]'),
    ("GET", "/schemas/types", None, "PROTOBUF"),
    ("GET", "/schemas/ids/1?fetchMaxId=true&subject=s&findTags=PII&referenceFormat=qualified", None, '"maxId":2'),
    ("GET", "/schemas/ids/1/schema?subject=s", None, '"record"'),
    ("GET", f"/schemas/ids/1/subjects?deleted=false&subject=s&{PAGE}", None, '["s"]'),
    ("GET", f"/schemas/ids/1/versions?deleted=false&subject=s&{PAGE}", None, '[{"subject":"s","version":1}]'),
    ("GET", "/schemas/ids/2?format=ignore_extensions", None, "int32 a = 1;"),
    ("GET", "/schemas/guids/GUID?format=resolved", None, "record"),
    ("GET", "/schemas/guids/GUID/ids", None, '"id":1'),
    ("GET", "/subjects/s/versions/1?deleted=false&findTags=A&findTags=PII", None, "schemaTags"),
    ("GET", "/subjects/s/versions/latest?findTags=A,PII", None, "schemaTags"),
    ("GET", "/subjects/s/versions/1/schema", None, '"record"'),
    ("GET", "/subjects/s/versions/latest/schema", None, '"record"'),
    ("GET", f"/subjects/s/versions/1/referencedby?deleted=false&{PAGE}", None, "[]"),
    ("GET", f"/subjects/s/versions?deleted=false&deletedOnly=false&{PAGE}", None, "[1]"),
    ("GET", f"/subjects?deleted=false&deletedOnly=false&subjectPrefix=s&{PAGE}", None, '["s"]'),
    ("POST", "/subjects/s/versions/1/tags", TAGS, '"version":2'),
    ("GET", "/subjects/s/metadata?key=confluent:version&value=2&deleted=false", None, "NEW"),
    ("POST", "/associations?dryRun=false", {**RESOURCE, "associations": [ASSOCIATION]}, "WEAK"),
    ("PUT", "/associations/resources/7?dryRun=true", {**RESOURCE, "associations": [ASSOCIATION]}, '"resourceId":"7"'),
    ("POST", "/associations:batchGet?includeSchemas=true", {"requests": [{"resourceId": "7"}]}, "WEAK"),
    ("POST", "/associations:batchMutate", {"requests": [{**RESOURCE, "associations": [{"opType": "UPSERT", **ASSOCIATION}]}]}, '"result"'),
    ("GET", f"/associations/subjects/nick?{FILTER}", None, '"resourceId":"7"'),
    ("GET", f"/associations/resources/7?{FILTER}", None, '"subject":"s"'),
    ("GET", f"/associations/resources/n/t?{FILTER}", None, '"subject":"s"'),
    ("GET", f"/schemas?{FILTER}", None, '"associations":[{"subject":"s"'),
    ("GET", "/schemas?lifecycle=STRONG", None, "[]"),
    ("GET", "/schemas?lifecycle=NONE&offset=1", None, "[]"),
    ("GET", "/schemas?lifecycle=NONE", None, '"subject":"p"'),
    ("DELETE", "/associations/resources/7?resourceType=topic&associationType=value&cascadeLifecycle=false", None, ""),
    ("POST", "/subjects/%3A.eu%3As/versions", {"schema": '"long"'}, '"id":1'),
    ("PUT", "/config/abroad", {"alias": ":.eu:s"}, "alias"),
    ("GET", "/schemas/ids/1?subject=abroad", None, "long"),
    ("GET", f"/contexts?{PAGE}&contextPrefix=.e", None, '[".eu"]'),
    ("DELETE", "/subjects/:.eu:s/versions/1", None, "1"),
    ("DELETE", "/subjects/:.eu:s/versions/1?permanent=true", None, "1"),
    ("DELETE", "/contexts/.eu", None, ""),
    ("DELETE", "/subjects/s", None, "[1,2]"),
    ("DELETE", "/subjects/s?permanent=true", None, "[1,2]"),
    ("DELETE", "/config/nick", None, "alias"),
    ("DELETE", "/config", None, "FULL"),
]


@pytest.mark.parametrize("suffix", ["", "/"], ids=["exact", "trailing-slash"])
def test_every_path_of_the_java_client_is_served(suffix):
    name = uuid.uuid4().hex
    instance = Instance(**{"kafkastore.topic": f"_schemas-{name}", "schema.registry.group.id": name})
    headers = {"Content-Type": "application/vnd.schemaregistry.v1+json"}
    guid = ""
    failures = []
    try:
        with httpx.Client(base_url=instance.url, headers=headers, timeout=40, trust_env=False) as client:
            for method, target, body, expected in REQUESTS:
                path, separator, query = target.replace("GUID", guid).partition("?")
                path = path if path.endswith("/") else path + suffix
                response = client.request(method, path + separator + query, content=body and json.dumps(body))
                if not response.is_success or expected not in response.text:
                    failures.append(f"{method} {target}: {response.status_code} {response.text}")
                elif body is SCHEMA and not guid:
                    guid = response.json()["guid"]
    finally:
        instance.stop()
    assert not failures, "\n".join(failures)

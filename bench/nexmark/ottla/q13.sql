-- Join with a bounded side input.
CREATE TABLE side_input (id BIGINT PRIMARY KEY, label STRING, date_time BIGINT)
WITH (KAFKA_TOPIC='side_input', FORMAT='JSON', TIMESTAMP='date_time');

CREATE MATERIALIZED VIEW "results" AS
SELECT b.auction, b.bidder, b.price, b.date_time AS date_time, s.label
FROM bid b JOIN side_input FOR SYSTEM_TIME AS OF b.date_time s ON b.auction % 10000 = s.id;

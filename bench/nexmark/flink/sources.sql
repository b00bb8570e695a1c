-- The input topics. Times are in milliseconds since the Unix epoch.
CREATE TABLE events (
  date_time BIGINT,
  event_time AS TO_TIMESTAMP_LTZ(date_time, 3),
  WATERMARK FOR event_time AS event_time - INTERVAL '4' SECOND
) WITH (
  'connector' = 'kafka',
  'properties.bootstrap.servers' = '$bootstrap',
  'scan.startup.mode' = 'earliest-offset',
  'scan.bounded.mode' = 'latest-offset',
  'format' = 'json'
);

CREATE TABLE person (
  id BIGINT, name STRING, email_address STRING, credit_card STRING, city STRING, state STRING,
  extra STRING
) WITH ('topic' = 'person') LIKE events;

CREATE TABLE auction (
  id BIGINT, item_name STRING, description STRING, initial_bid BIGINT, reserve BIGINT,
  expires BIGINT, seller BIGINT, category BIGINT, extra STRING
) WITH ('topic' = 'auction') LIKE events;

CREATE TABLE bid (
  auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING,
  extra STRING
) WITH ('topic' = 'bid') LIKE events;

-- The highest bids in each tumbling window.
CREATE TABLE windowed AS
SELECT 1 AS all_bids, MAX(price) AS price, WINDOWEND AS end_time
FROM bid
WINDOW TUMBLING (SIZE 10 SECONDS, GRACE PERIOD 4 SECONDS)
GROUP BY 1
EMIT FINAL;

CREATE STREAM maxima (price BIGINT, end_time BIGINT)
WITH (KAFKA_TOPIC='$run.WINDOWED', FORMAT='JSON', TIMESTAMP='end_time');

-- The two queries run independently, so the grace period lets the maxima lag by the whole input.
CREATE STREAM results AS
SELECT b.price AS price_key, b.auction, AS_VALUE(b.price) AS price, b.bidder, b.date_time, b.extra
FROM bid b JOIN maxima m WITHIN 10 SECONDS GRACE PERIOD 1 HOUR ON b.price = m.price
WHERE b.date_time <= m.end_time;

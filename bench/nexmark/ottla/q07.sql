-- The highest bids in each tumbling window.
CREATE MATERIALIZED VIEW "results" AS
WITH maxima AS (
  SELECT MAX(price) AS price, window_end
  FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(date_time), INTERVAL '10' SECOND))
  GROUP BY window_start, window_end
)
SELECT b.auction, b.price AS price, b.bidder, b.date_time, b.extra
FROM bid b JOIN maxima m ON b.price = m.price
WHERE b.date_time BETWEEN m.window_end - INTERVAL '10' SECOND AND m.window_end
EMIT FINAL;

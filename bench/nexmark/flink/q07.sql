-- The highest bids in each tumbling window.
WITH maxima AS (
  SELECT MAX(price) AS price, EPOCH_MS(window_end) AS end_time
  FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(event_time), INTERVAL '10' SECOND))
  GROUP BY window_start, window_end
)
SELECT b.auction, b.price, b.bidder, b.date_time, b.extra
FROM bid b JOIN maxima m ON b.price = m.price
WHERE b.date_time BETWEEN m.end_time - 10000 AND m.end_time
  -- No event closes the last window. Flink would emit it only because its source is bounded.
  AND m.end_time < $end_ms;

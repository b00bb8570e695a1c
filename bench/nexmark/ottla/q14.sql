-- Calculation.
CREATE MATERIALIZED VIEW "results" AS
SELECT auction, bidder, 0.908 * price AS price,
  CASE
    WHEN date_time / 3600000 % 24 BETWEEN 8 AND 18 THEN 'dayTime'
    WHEN date_time / 3600000 % 24 NOT BETWEEN 7 AND 19 THEN 'nightTime'
    ELSE 'otherTime'
  END AS bid_time_type,
  date_time, extra, LEN(extra) - LEN(REPLACE(extra, 'c', '')) AS c_counts
FROM bid
WHERE 0.908 * price > 1000000 AND 0.908 * price < 50000000;

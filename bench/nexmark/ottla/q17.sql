-- Bidding statistics for each auction and day.
CREATE MATERIALIZED VIEW "results" AS
SELECT auction, bid_day,
  COUNT(*) AS total_bids,
  COUNT(*) FILTER (WHERE price < 10000) AS rank1_bids,
  COUNT(*) FILTER (WHERE price >= 10000 AND price < 1000000) AS rank2_bids,
  COUNT(*) FILTER (WHERE price >= 1000000) AS rank3_bids,
  MIN(price) AS min_price, MAX(price) AS max_price,
  CAST(SUM(price) AS BIGINT) / COUNT(*) AS avg_price, SUM(price) AS sum_price
FROM (SELECT *, FORMAT_TIMESTAMP(FROM_UNIXTIME(date_time), 'yyyy-MM-dd') AS bid_day FROM bid)
GROUP BY auction, bid_day;

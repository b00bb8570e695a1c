-- The last bid of each bidder in each auction.
SELECT auction, bidder, price, channel, url, date_time, extra
FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY bidder, auction ORDER BY event_time DESC) AS rank_number
  FROM bid
)
WHERE rank_number <= 1;

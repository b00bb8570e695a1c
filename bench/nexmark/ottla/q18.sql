-- The last bid of each bidder in each auction.
CREATE TABLE results AS
SELECT auction AS auction_key, bidder AS bidder_key,
  AS_VALUE(auction) AS auction, AS_VALUE(bidder) AS bidder, price, channel, url, date_time, extra
FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY bidder, auction ORDER BY date_time DESC) AS rank_number
  FROM bid
)
WHERE rank_number <= 1;

-- The last bid of each bidder in each auction.
CREATE TABLE results AS
SELECT auction AS auction_key, bidder AS bidder_key,
  AS_VALUE(auction) AS auction, AS_VALUE(bidder) AS bidder,
  LATEST_BY_OFFSET(price) AS price,
  LATEST_BY_OFFSET(channel) AS channel,
  LATEST_BY_OFFSET(url) AS url,
  LATEST_BY_OFFSET(date_time) AS date_time,
  LATEST_BY_OFFSET(extra) AS extra
FROM bid
GROUP BY auction, bidder;

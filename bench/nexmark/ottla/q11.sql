-- The number of bids in each user session.
-- WINDOWEND is the time of the last bid, whereas Nexmark's sessions include the gap after it.
CREATE TABLE results AS
SELECT bidder AS bidder_key, AS_VALUE(bidder) AS bidder, COUNT(*) AS bid_count,
  WINDOWSTART AS start_time, WINDOWEND + 10000 AS end_time
FROM bid
WINDOW SESSION (10 SECONDS, GRACE PERIOD 4 SECONDS)
GROUP BY bidder;

-- The winning bid of each auction.
CREATE MATERIALIZED VIEW "results" AS
SELECT id, item_name, description, initial_bid, reserve, date_time,
  expires, seller, category, extra, auction, bidder, price, bid_date_time, bid_extra
FROM (
  SELECT a.id, a.item_name, a.description, a.initial_bid, a.reserve, a.date_time AS date_time,
    a.expires, a.seller, a.category, a.extra AS extra,
    b.auction, b.bidder, b.price, b.date_time AS bid_date_time, b.extra AS bid_extra,
    ROW_NUMBER() OVER (PARTITION BY a.id ORDER BY b.price DESC, b.date_time ASC) AS rank_number
  FROM auction a JOIN bid b ON a.id = b.auction
  WHERE b.date_time BETWEEN a.date_time AND a.expires
)
WHERE rank_number <= 1;

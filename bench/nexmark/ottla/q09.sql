-- The winning bid of each auction.
CREATE TABLE results AS
SELECT id AS id_key, AS_VALUE(id) AS id, item_name, description, initial_bid, reserve, date_time,
  expires, seller, category, extra, AS_VALUE(auction) AS auction, bidder, price, bid_date_time, bid_extra
FROM (
  SELECT a.id, a.item_name, a.description, a.initial_bid, a.reserve, a.date_time AS date_time,
    a.expires, a.seller, a.category, a.extra AS extra,
    b.auction, b.bidder, b.price, b.date_time AS bid_date_time, b.extra AS bid_extra,
    ROW_NUMBER() OVER (PARTITION BY a.id ORDER BY b.price DESC, b.date_time ASC) AS rank_number
  FROM auction a JOIN bid b ON a.id = b.auction
    AND b.date_time BETWEEN a.date_time AND a.date_time + INTERVAL '1' HOUR
  WHERE b.date_time <= a.expires
)
WHERE rank_number <= 1;

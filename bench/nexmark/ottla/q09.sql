-- The winning bid of each auction.
CREATE TABLE winning AS
SELECT a.id AS id,
  TOPK(b.price, a.item_name, a.description, a.initial_bid, a.reserve, a.date_time, a.expires,
    a.seller, a.category, a.extra, b.bidder, b.date_time, b.extra, 1)[1] AS best
FROM auction a JOIN bid b WITHIN 1 HOUR GRACE PERIOD 4 SECONDS ON a.id = b.auction
WHERE b.date_time BETWEEN a.date_time AND a.expires
GROUP BY a.id;

CREATE TABLE results AS
SELECT id AS id_key, AS_VALUE(id) AS id, best->`col0` AS item_name, best->`col1` AS description,
  best->`col2` AS initial_bid, best->`col3` AS reserve, best->`col4` AS date_time,
  best->`col5` AS expires, best->`col6` AS seller, best->`col7` AS category, best->`col8` AS extra,
  AS_VALUE(id) AS auction, best->`col9` AS bidder, best->`sort_col` AS price,
  best->`col10` AS bid_date_time, best->`col11` AS bid_extra
FROM winning;

-- Bidding statistics for each day.
-- COUNT_DISTINCT is approximate, so distinct values are counted exactly with two aggregations.
CREATE TABLE by_bidder AS
SELECT FORMAT_TIMESTAMP(FROM_UNIXTIME(date_time), 'yyyy-MM-dd') AS bid_day, bidder,
  COUNT(*) AS total_bids,
  SUM(CASE WHEN price < 10000 THEN 1 ELSE 0 END) AS rank1_bids,
  SUM(CASE WHEN price >= 10000 AND price < 1000000 THEN 1 ELSE 0 END) AS rank2_bids,
  SUM(CASE WHEN price >= 1000000 THEN 1 ELSE 0 END) AS rank3_bids
FROM bid
GROUP BY FORMAT_TIMESTAMP(FROM_UNIXTIME(date_time), 'yyyy-MM-dd'), bidder;

CREATE TABLE bidders AS
SELECT bid_day,
  COUNT(*) AS total_bidders,
  SUM(SIGN(rank1_bids)) AS rank1_bidders,
  SUM(SIGN(rank2_bids)) AS rank2_bidders,
  SUM(SIGN(rank3_bids)) AS rank3_bidders,
  SUM(total_bids) AS total_bids,
  SUM(rank1_bids) AS rank1_bids,
  SUM(rank2_bids) AS rank2_bids,
  SUM(rank3_bids) AS rank3_bids
FROM by_bidder
GROUP BY bid_day;

CREATE TABLE by_auction AS
SELECT FORMAT_TIMESTAMP(FROM_UNIXTIME(date_time), 'yyyy-MM-dd') AS bid_day, auction,
  COUNT(*) AS total_bids,
  SUM(CASE WHEN price < 10000 THEN 1 ELSE 0 END) AS rank1_bids,
  SUM(CASE WHEN price >= 10000 AND price < 1000000 THEN 1 ELSE 0 END) AS rank2_bids,
  SUM(CASE WHEN price >= 1000000 THEN 1 ELSE 0 END) AS rank3_bids
FROM bid
GROUP BY FORMAT_TIMESTAMP(FROM_UNIXTIME(date_time), 'yyyy-MM-dd'), auction;

CREATE TABLE auctions AS
SELECT bid_day,
  COUNT(*) AS total_auctions,
  SUM(SIGN(rank1_bids)) AS rank1_auctions,
  SUM(SIGN(rank2_bids)) AS rank2_auctions,
  SUM(SIGN(rank3_bids)) AS rank3_auctions
FROM by_auction
GROUP BY bid_day;

CREATE TABLE results AS
SELECT b.bid_day AS day_key, AS_VALUE(b.bid_day) AS bid_day,
  total_bids, rank1_bids, rank2_bids, rank3_bids,
  total_bidders, rank1_bidders, rank2_bidders, rank3_bidders,
  total_auctions, rank1_auctions, rank2_auctions, rank3_auctions
FROM bidders b JOIN auctions a ON b.bid_day = a.bid_day;

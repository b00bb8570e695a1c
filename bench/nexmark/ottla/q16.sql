-- Bidding statistics for each channel and day.
-- COUNT_DISTINCT is approximate, so distinct values are counted exactly with two aggregations.
-- A join key must be a single column, so the day and the channel are concatenated.
CREATE TABLE by_bidder AS
SELECT FORMAT_TIMESTAMP(FROM_UNIXTIME(date_time), 'yyyy-MM-dd') + channel AS id, bidder,
  COUNT(*) AS total_bids,
  SUM(CASE WHEN price < 10000 THEN 1 ELSE 0 END) AS rank1_bids,
  SUM(CASE WHEN price >= 10000 AND price < 1000000 THEN 1 ELSE 0 END) AS rank2_bids,
  SUM(CASE WHEN price >= 1000000 THEN 1 ELSE 0 END) AS rank3_bids
FROM bid
GROUP BY FORMAT_TIMESTAMP(FROM_UNIXTIME(date_time), 'yyyy-MM-dd') + channel, bidder;

CREATE TABLE bidders AS
SELECT id,
  COUNT(*) AS total_bidders,
  SUM(SIGN(rank1_bids)) AS rank1_bidders,
  SUM(SIGN(rank2_bids)) AS rank2_bidders,
  SUM(SIGN(rank3_bids)) AS rank3_bidders
FROM by_bidder
GROUP BY id;

CREATE TABLE by_auction AS
SELECT FORMAT_TIMESTAMP(FROM_UNIXTIME(date_time), 'yyyy-MM-dd') + channel AS id, auction,
  COUNT(*) AS total_bids,
  SUM(CASE WHEN price < 10000 THEN 1 ELSE 0 END) AS rank1_bids,
  SUM(CASE WHEN price >= 10000 AND price < 1000000 THEN 1 ELSE 0 END) AS rank2_bids,
  SUM(CASE WHEN price >= 1000000 THEN 1 ELSE 0 END) AS rank3_bids
FROM bid
GROUP BY FORMAT_TIMESTAMP(FROM_UNIXTIME(date_time), 'yyyy-MM-dd') + channel, auction;

CREATE TABLE auctions AS
SELECT id,
  COUNT(*) AS total_auctions,
  SUM(SIGN(rank1_bids)) AS rank1_auctions,
  SUM(SIGN(rank2_bids)) AS rank2_auctions,
  SUM(SIGN(rank3_bids)) AS rank3_auctions
FROM by_auction
GROUP BY id;

CREATE TABLE totals AS
SELECT FORMAT_TIMESTAMP(FROM_UNIXTIME(date_time), 'yyyy-MM-dd') + channel AS id,
  MAX(FORMAT_TIMESTAMP(FROM_UNIXTIME(date_time), 'HH:mm')) AS bid_minute,
  COUNT(*) AS total_bids,
  SUM(CASE WHEN price < 10000 THEN 1 ELSE 0 END) AS rank1_bids,
  SUM(CASE WHEN price >= 10000 AND price < 1000000 THEN 1 ELSE 0 END) AS rank2_bids,
  SUM(CASE WHEN price >= 1000000 THEN 1 ELSE 0 END) AS rank3_bids
FROM bid
GROUP BY FORMAT_TIMESTAMP(FROM_UNIXTIME(date_time), 'yyyy-MM-dd') + channel;

CREATE TABLE results AS
SELECT t.id, SUBSTRING(t.id, 11) AS channel, SUBSTRING(t.id, 1, 10) AS bid_day, bid_minute,
  total_bids, rank1_bids, rank2_bids, rank3_bids,
  total_bidders, rank1_bidders, rank2_bidders, rank3_bidders,
  total_auctions, rank1_auctions, rank2_auctions, rank3_auctions
FROM totals t JOIN bidders b ON t.id = b.id JOIN auctions a ON t.id = a.id;

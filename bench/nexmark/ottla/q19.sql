-- The ten highest bids in each auction.
CREATE TABLE results AS
SELECT auction AS auction_key, rank_number AS rank_key,
  AS_VALUE(auction) AS auction, bidder, price, channel, url, date_time, extra,
  AS_VALUE(rank_number) AS rank_number
FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY auction ORDER BY price DESC) AS rank_number FROM bid)
WHERE rank_number <= 10;

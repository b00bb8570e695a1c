-- Pass-through.
CREATE MATERIALIZED VIEW "results" AS
SELECT auction, bidder, price, date_time, extra FROM bid;

-- Pass-through.
CREATE STREAM results AS
SELECT auction, bidder, price, date_time, extra FROM bid;

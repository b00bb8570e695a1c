-- Join with a bounded side input.
SELECT b.auction, b.bidder, b.price, b.date_time, s.label
FROM bid b, LATERAL TABLE(SIDE_INPUT(MOD(b.auction, 10000))) AS s(label);

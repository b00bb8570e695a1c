-- Hot items: the auctions with the most bids in each hopping window.
CREATE TABLE windowed AS
SELECT auction AS auction_key, AS_VALUE(auction) AS auction, WINDOWSTART AS start_time, COUNT(*) AS num
FROM bid
WINDOW HOPPING (SIZE 10 SECONDS, ADVANCE BY 2 SECONDS, GRACE PERIOD 4 SECONDS)
GROUP BY auction;

-- A persistent query cannot read a windowed table, so the table's topic is read as a stream.
-- Counts only grow, so the greatest update is the final count.
CREATE STREAM updates (auction BIGINT, start_time BIGINT, num BIGINT)
WITH (KAFKA_TOPIC='$run.WINDOWED', FORMAT='JSON');

CREATE TABLE counts AS
SELECT start_time, auction, MAX(num) AS num FROM updates GROUP BY start_time, auction;

CREATE TABLE maxima AS
SELECT start_time, MAX(num) AS num FROM updates GROUP BY start_time;

CREATE TABLE results AS
SELECT c.start_time AS start_key, c.auction AS auction_key, AS_VALUE(c.auction) AS auction, c.num AS num
FROM counts c JOIN maxima m ON c.start_time = m.start_time
WHERE c.num >= m.num;

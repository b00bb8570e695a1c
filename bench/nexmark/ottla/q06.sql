-- The average of each seller's last ten winning bids.
CREATE MATERIALIZED VIEW "results" AS
WITH winning AS (
  SELECT id, seller, price, date_time
  FROM (
    SELECT a.id AS id, a.seller, b.price, b.date_time AS date_time,
      ROW_NUMBER() OVER (PARTITION BY a.id ORDER BY b.price DESC, b.date_time ASC) AS rank_number
    FROM auction a JOIN bid b ON a.id = b.auction
    WHERE b.date_time BETWEEN a.date_time AND a.expires
  )
  WHERE rank_number <= 1
)
SELECT seller, CAST(SUM(price) AS BIGINT) / COUNT(*) AS price
FROM (
  SELECT *, ROW_NUMBER() OVER (PARTITION BY seller ORDER BY date_time DESC, id DESC) AS age
  FROM winning
)
WHERE age <= 10
GROUP BY seller;

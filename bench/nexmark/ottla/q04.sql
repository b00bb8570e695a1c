-- Average winning price for each category.
CREATE MATERIALIZED VIEW "results" AS
SELECT category, CAST(SUM(price) AS BIGINT) / COUNT(*) AS price
FROM (
  SELECT a.category, MAX(b.price) AS price
  FROM auction a JOIN bid b ON a.id = b.auction
  WHERE b.date_time BETWEEN a.date_time AND a.expires
  GROUP BY a.id, a.category
)
GROUP BY category;

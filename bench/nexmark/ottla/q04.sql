-- Average winning price for each category.
CREATE TABLE results AS
SELECT category AS category_key, AS_VALUE(category) AS category, SUM(price) / COUNT(*) AS price
FROM (
  SELECT a.category, MAX(b.price) AS price
  FROM auction a JOIN bid b ON a.id = b.auction
    AND b.date_time BETWEEN a.date_time AND a.date_time + INTERVAL '1' HOUR
  WHERE b.date_time <= a.expires
  GROUP BY a.id, a.category
)
GROUP BY category;

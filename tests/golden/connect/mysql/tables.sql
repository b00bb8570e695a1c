-- Tables of the first copy.
SET time_zone = '+02:00', sql_mode = '';
CREATE TABLE numbers (
  id INT NOT NULL AUTO_INCREMENT PRIMARY KEY,
  flag BOOLEAN, tiny TINYINT, tiny_u TINYINT UNSIGNED, small SMALLINT, small_u SMALLINT UNSIGNED,
  medium MEDIUMINT, medium_u MEDIUMINT UNSIGNED, whole INT, whole_u INT UNSIGNED, big BIGINT, big_u BIGINT UNSIGNED,
  filled INT(5) ZEROFILL, single FLOAT, rounded FLOAT(7,3), wide DOUBLE, price DECIMAL(10,2), plain DECIMAL, huge DECIMAL(65,30),
  one BIT(1), twelve BIT(12), sixty_four BIT(64)
);
INSERT INTO numbers VALUES
  (1, TRUE, -128, 255, -32768, 65535, -8388608, 16777215, -2147483648, 4294967295, -9223372036854775808, 9223372036854775807,
   42, 1.5, 12.25, 0.1, -1234.5, 77, -12345678901234567890123456789012345.123456789012345678901234567891, 1, b'101000000011', 258),
  (2, FALSE, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 0.1, 0.1, 1e300, 0, 0, 0.5, 0, 0, 0);
INSERT INTO numbers (id) VALUES (3);
CREATE TABLE texts (
  id INT PRIMARY KEY,
  fixed CHAR(5), varying_text VARCHAR(300), western VARCHAR(10) CHARACTER SET latin1, wide VARCHAR(10) CHARACTER SET utf16,
  tiny TINYTEXT, plain TEXT, longest LONGTEXT, four BINARY(4), some_bytes VARBINARY(10), large BLOB, document JSON,
  size ENUM('small', 'it''s', 'a,b'), colors SET('red', 'green', 'blue')
);
INSERT INTO texts VALUES
  (1, 'ab', 'héllo 💡', 'é€', 'ü💡', 't', 'line\nline', '', x'0102', x'00ff', x'010203',
   '{"b": [1, 2.5, "x\\n", null, true], "a": {"é": -70000}}', 'it''s', 'red,blue'),
  (2, '', '', '', '', '', '', '', '', '', '', '"text"', 'a,b', '');
INSERT INTO texts (id) VALUES (3);
CREATE TABLE times (
  id INT PRIMARY KEY,
  day DATE, clock TIME, clock6 TIME(6), moment DATETIME, moment3 DATETIME(3), moment6 DATETIME(6),
  stamp TIMESTAMP NULL, stamp3 TIMESTAMP(3) NULL, stamp6 TIMESTAMP(6) NULL, born YEAR,
  due DATE NOT NULL, due_at DATETIME NOT NULL
);
INSERT INTO times VALUES
  (1, '2024-02-29', '838:59:59', '-01:02:03.000004', '2024-02-29 12:34:56', '1969-12-31 23:59:59.999', '9999-12-31 23:59:59.999999',
   '2024-02-29 12:34:56', '2024-02-29 12:34:56.1', '2024-02-29 12:34:56.00012', 2155, '1900-01-01', '1900-01-01 00:00:00'),
  (2, '0000-00-00', '00:00:00', '12:00:00.5', '0000-00-00', '0000-00-00', '0000-00-00',
   '0000-00-00', '2024-01-01 02:00:00', NULL, 1901, '0000-00-00', '0000-00-00');
CREATE TABLE places (id INT PRIMARY KEY, spot POINT, shape GEOMETRY, edge LINESTRING);
INSERT INTO places VALUES (1, ST_GeomFromText('POINT(1 2)'), ST_GeomFromText('POINT(3 4)', 3857), ST_GeomFromText('LINESTRING(0 0, 1 1)'));
CREATE TABLE presets (
  id INT PRIMARY KEY,
  amount INT NOT NULL DEFAULT -5, note VARCHAR(10) DEFAULT 'it''s', price DECIMAL(5,2) NOT NULL DEFAULT 1.5, ratio DOUBLE DEFAULT 0.25,
  day DATE DEFAULT '2020-01-02', clock TIME DEFAULT '01:02:03', moment DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP,
  stamp TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP, size ENUM('s', 'm') NOT NULL DEFAULT 'm',
  one BIT(1) DEFAULT b'1', bits BIT(10) DEFAULT b'101', flag BOOLEAN DEFAULT TRUE, born YEAR DEFAULT 2000, absent INT DEFAULT NULL
);
INSERT INTO presets (id, moment, stamp) VALUES (1, '2024-01-01', '2024-01-01');
CREATE TABLE pairs (a INT NOT NULL, b VARCHAR(5) NOT NULL, note TEXT, PRIMARY KEY (b, a));
INSERT INTO pairs VALUES (1, 'x', 'first');
CREATE TABLE loose (note VARCHAR(5));
INSERT INTO loose VALUES ('a');
CREATE TABLE uniques (note VARCHAR(5), code INT NOT NULL, UNIQUE KEY by_code (code));
INSERT INTO uniques VALUES ('a', 1);

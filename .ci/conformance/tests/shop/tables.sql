CREATE TABLE orders (number int PRIMARY KEY, item text NOT NULL);

-- The constraint prevents a double sale even if Redis grants two holds on one seat.
CREATE TABLE sales (
    seat text NOT NULL UNIQUE,
    customer text NOT NULL
);

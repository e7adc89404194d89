//! Formats the durations of the stages of puts.

use core::time::Duration;

use blockraft_client::Histogram;
use serde_json::{Map, Value, json};

/// A JSON object with count, median, 99th percentile and histogram per stage.
pub(crate) fn object<'a>(stages: impl IntoIterator<Item = (&'a String, &'a Histogram)>) -> Value {
    let of_stage = |(stage, times): (&String, &Histogram)| {
        let [median, slowest] = [0.5, 0.99].map(|share| ms(times.quantile(share)));
        // Don't round the histogram boundaries with `ms`: the lowest ones are less than a hundredth of a millisecond
        // apart.
        let bucket = |(end, count): (Duration, u64)| json!({ "up_to_ms": end.as_nanos() as f64 / 1e6, "count": count });
        let histogram: Vec<Value> = times.buckets().map(bucket).collect();
        (
            stage.clone(),
            json!({ "count": times.count(), "median_ms": median, "p99_ms": slowest, "histogram": histogram }),
        )
    };
    Value::Object(stages.into_iter().map(of_stage).collect::<Map<String, Value>>())
}

/// Milliseconds, rounded to hundredths.
pub(crate) fn ms(time: Duration) -> f64 {
    (time.as_secs_f64() * 1e5).round() / 1e2
}

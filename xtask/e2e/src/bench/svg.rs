//! A plot of the systems' speeds, as SVG.

use crate::bench::row::Row;

/// A panel for each of the first kinds of work that are measured as rates, with a bar for each system.
pub(crate) fn plot(rows: &[Row]) -> String {
    let mut panels: Vec<(&str, Vec<(&str, &Row)>)> = Vec::new();
    for row in rows.iter().filter(|row| row.unit.ends_with("/s")) {
        let Some([work, system]) = &row.bar else { continue };
        match panels.iter_mut().find(|(known, _)| known == work) {
            Some((_, bars)) => bars.push((system, row)),
            None => panels.push((work, vec![(system, row)])),
        }
    }
    panels.truncate(PANELS_MAX);
    let mut shapes = vec![text(10, LINE, "A longer bar is faster.")];
    let mut top = 3 * LINE;
    for pair in panels.chunks(2) {
        for ((work, bars), left) in pair.iter().zip([10, 10 + WIDTH / 2]) {
            shapes.push(format!(r#"<g font-weight="bold">{}</g>"#, text(left, top, work)));
            let fastest = bars.iter().map(|(_, row)| row.value).fold(f64::MIN_POSITIVE, f64::max);
            for ((system, row), y) in bars.iter().zip((top + LINE..).step_by(LINE)) {
                let x = left + 160;
                let length = (row.value / fastest * BAR_MAX).ceil() as usize;
                let is_ours = OURS.iter().any(|name| system.starts_with(name));
                let colour = if is_ours { "#1f6feb" } else { "#9aa4af" };
                shapes.push(text(left, y, system));
                shapes.push(format!(r#"<rect x="{x}" y="{}" width="{length}" height="11" fill="{colour}"/>"#, y - 10));
                shapes.push(text(x + length + 5, y, &format!("{:.0} {}", row.value, row.unit)));
            }
        }
        top += LINE * (2 + pair.iter().map(|(_, bars)| bars.len()).max().unwrap_or(0));
    }
    format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{top}" font-family="sans-serif" font-size="12">
<rect width="100%" height="100%" fill="white"/>
{}
</svg>
"#,
        shapes.join("\n")
    )
}

fn text(x: usize, y: usize, words: &str) -> String {
    format!(r#"<text x="{x}" y="{y}">{}</text>"#, words.replace('&', "&amp;").replace('<', "&lt;"))
}

/// The beginnings of the names whose bars are highlighted.
const OURS: [&str; 3] = ["blockraft", "Flatfs", "Segments"];

const PANELS_MAX: usize = 6;
const WIDTH: usize = 880;
const LINE: usize = 15;
const BAR_MAX: f64 = 160.0;

#[cfg(test)]
mod tests {
    use super::{Row, plot};

    #[test]
    fn the_higher_rate_has_the_longer_bar_and_a_time_has_none() {
        let rows = [(1.0, "puts/s"), (2.0, "puts/s"), (1.0, "ms"), (2.0, "ms")];
        let svg = plot(&rows.map(|(value, unit)| Row::new("", value, unit).drawn(unit, "a<b")));
        let bars = svg.lines().filter(|line| line.starts_with("<rect x"));
        assert_eq!(bars.filter_map(|bar| bar.split('"').nth(5)).collect::<Vec<_>>(), ["80", "160"]);
        assert!(svg.contains(">a&lt;b<"));
    }

    #[test]
    fn only_the_first_six_kinds_of_work_get_a_panel() {
        let svg =
            plot(&[1, 2, 3, 4, 5, 6, 7].map(|work| Row::new("", 1.0, "puts/s").drawn(&format!("work {work}"), "a")));
        assert!(svg.contains("work 6") && !svg.contains("work 7"));
    }
}

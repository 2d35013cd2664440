//! SVG charts of throughput, errors, request latency and consumer lag over time.

use foldhash::HashMap;
use maud::{Html, html};
use plotters::prelude::*;

use super::axis::TimeAxis;
use super::limits::PageLimits;
use super::section::PageSection;
use crate::data::timeline::{GroupLag, Interval, Timeline};

type DrawResult<T> = Result<T, DrawingAreaErrorKind<std::io::Error>>;

/// A palette that is distinguishable with any kind of color vision (Okabe and Ito).
const COLORS: [RGBColor; 5] = [
    RGBColor(0, 114, 178),
    RGBColor(230, 159, 0),
    RGBColor(0, 158, 115),
    RGBColor(204, 121, 167),
    RGBColor(86, 180, 233),
];
const ERROR_COLOR: RGBColor = RGBColor(192, 57, 43);

/// The size of a chart for one page width.
struct ChartSize {
    /// The CSS class that shows the chart at that width.
    class: &'static str,
    width: u32,
    height: u32,
    max_ticks: i64,
}

/// An image cannot wrap, so each chart is drawn for a wide page and for a narrow one.
const SIZES: [ChartSize; 2] = [
    ChartSize {
        class: "wide",
        width: 1100,
        height: 150,
        max_ticks: 10,
    },
    ChartSize {
        class: "narrow",
        width: 370,
        height: 130,
        max_ticks: 4,
    },
];

/// The percentage of the width to the left of the time axis. The lanes use the same value in page.css.
const LEFT_MARGIN_PERCENT: u32 = 16;

/// A line with an optional value for each interval.
struct ChartLine {
    name: String,
    color: RGBColor,
    values: Vec<Option<f64>>,
}

impl ChartLine {
    fn new(name: &str, color: RGBColor, timeline: &Timeline, value: fn(&Interval) -> Option<f64>) -> ChartLine {
        ChartLine {
            name: name.to_owned(),
            color,
            values: timeline.intervals.iter().map(value).collect(),
        }
    }
}

struct Chart {
    title: String,
    lines: Vec<ChartLine>,
    /// Formats a label of the y axis.
    format_value: fn(f64) -> String,
    /// The y axis reaches at least this value.
    min_top: f64,
}

/// The section with all charts that have data; `None` if there is none.
///
/// # Errors
/// Fails if the chart library fails.
pub(super) fn section(timeline: &Timeline, axis: &TimeAxis, limits: PageLimits) -> DrawResult<Option<PageSection>> {
    let mut charts = vec![
        throughput_chart(timeline),
        error_chart(timeline),
        latency_chart(timeline),
        lag_chart(&timeline.lags, limits),
    ];
    charts.retain(|chart| chart.values().next().is_some());
    if charts.is_empty() {
        return Ok(None);
    }
    let body = html! { @for chart in &charts { (figure(chart, timeline, axis)?) } };
    Ok(Some(PageSection { title: "Charts", body }))
}

/// The chart for each entry whose group has a lag, by the name of the entry.
///
/// # Errors
/// Fails if the chart library fails.
pub(super) fn lag_curves<'a>(
    timeline: &'a Timeline,
    axis: &TimeAxis,
    limits: PageLimits,
) -> DrawResult<HashMap<&'a str, Html>> {
    let mut curves = HashMap::default();
    for group in &timeline.lags {
        let chart = lag_chart(std::slice::from_ref(group), limits);
        if chart.values().any(|lag| lag > 0.0) {
            for name in &group.entries {
                curves.insert(name.as_str(), figure(&chart, timeline, axis)?);
            }
        }
    }
    Ok(curves)
}

fn figure(chart: &Chart, timeline: &Timeline, axis: &TimeAxis) -> DrawResult<Html> {
    let is_always_zero = chart.values().all(|value| value == 0.0);
    Ok(html! {
        figure {
            figcaption.legend {
                b { (chart.title) }
                @for ChartLine { name, color: RGBColor(red, green, blue), .. } in &chart.lines {
                    span { i style=(format!("background:rgb({red},{green},{blue})")) {} (name) }
                }
                @if is_always_zero { span { "(always 0)" } }
            }
            @if !is_always_zero {
                @for size in &SIZES {
                    div class=(size.class) role="img" aria-label=(chart.title) {
                        (Html::from_already_escaped(chart.draw(timeline, axis, size)?))
                    }
                }
            }
        }
    })
}

fn throughput_chart(timeline: &Timeline) -> Chart {
    let has_records = |interval: &Interval| interval.records_produced > Some(0) || interval.records_consumed > 0;
    let mut lines = Vec::new();
    if timeline.intervals.iter().any(has_records) {
        lines.push(ChartLine::new("produced", COLORS[0], timeline, |interval| {
            Some(interval.records_produced? as f64)
        }));
        lines.push(ChartLine::new("consumed", COLORS[1], timeline, |interval| {
            Some(interval.records_consumed as f64)
        }));
    }
    Chart::of_counts(rate_title("Records", timeline), lines)
}

fn error_chart(timeline: &Timeline) -> Chart {
    let has_responses = |interval: &Interval| interval.mean_latency.is_some() || interval.errors > 0;
    let mut lines = Vec::new();
    if timeline.intervals.iter().any(has_responses) {
        let errors = |interval: &Interval| Some(interval.errors as f64);
        lines.push(ChartLine::new("responses with an error", ERROR_COLOR, timeline, errors));
    }
    Chart::of_counts(rate_title("Errors", timeline), lines)
}

fn latency_chart(timeline: &Timeline) -> Chart {
    Chart {
        title: "Request latency, excluding long polls".to_owned(),
        lines: vec![
            ChartLine::new("max", COLORS[1], timeline, |interval| interval.max_latency),
            ChartLine::new("mean", COLORS[0], timeline, |interval| interval.mean_latency),
        ],
        format_value: format_seconds,
        min_top: 0.003,
    }
}

fn lag_chart(groups: &[GroupLag], limits: PageLimits) -> Chart {
    let mut lines = Vec::new();
    for (group, color) in groups.iter().zip(COLORS) {
        lines.push(ChartLine {
            name: limits.truncate(&group.group),
            color,
            values: group.lag.iter().map(|lag| lag.map(|records| records as f64)).collect(),
        });
    }
    Chart::of_counts(
        "Consumer lag (records, all partitions with a known lag)".to_owned(),
        lines,
    )
}

/// Returns `Records/s`, or `Records per 4 s`.
fn rate_title(quantity: &str, timeline: &Timeline) -> String {
    if timeline.interval == 1.0 {
        format!("{quantity}/s")
    } else {
        format!("{quantity} per {} s", timeline.interval)
    }
}

impl Chart {
    fn of_counts(title: String, lines: Vec<ChartLine>) -> Chart {
        // An axis that ends below 3 would have fractional labels such as 0.5.
        Chart {
            title,
            lines,
            format_value: format_count,
            min_top: 3.0,
        }
    }

    fn values(&self) -> impl Iterator<Item = f64> {
        self.lines.iter().flat_map(|line| line.values.iter().flatten().copied())
    }

    /// Renders the chart as SVG.
    fn draw(&self, timeline: &Timeline, axis: &TimeAxis, size: &ChartSize) -> DrawResult<String> {
        let ticks = axis.ticks(size.max_ticks);
        let tick_label = |x: &i32| {
            let tick = ticks.iter().find(|tick| to_x(tick.percent) == *x);
            tick.map(|tick| tick.label.clone()).unwrap_or_default()
        };
        let x_range = (0..to_x(100.0)).with_key_points(ticks.iter().map(|tick| to_x(tick.percent)).collect());
        let top = self.values().fold(self.min_top, f64::max).min(1e20) * 1.08;

        let mut svg = String::new();
        let area = SVGBackend::with_string(&mut svg, (size.width, size.height)).into_drawing_area();
        let mut chart = ChartBuilder::on(&area)
            .margin_top(8)
            .x_label_area_size(22)
            .y_label_area_size(size.width * LEFT_MARGIN_PERCENT / 100)
            .build_cartesian_2d(x_range, 0.0..top)?;
        chart
            .configure_mesh()
            .max_light_lines(0)
            .bold_line_style(RGBColor(226, 230, 234))
            .axis_style(RGBColor(150, 158, 166))
            .label_style(("sans-serif", 15).into_font().color(&RGBColor(87, 96, 106)))
            .y_labels(5)
            .x_label_formatter(&tick_label)
            .y_label_formatter(&|value| (self.format_value)(*value))
            .draw()?;

        let mut boundaries: Vec<i32> = timeline
            .intervals
            .iter()
            .map(|interval| to_x(axis.percent(interval.start)))
            .collect();
        boundaries.push(to_x(100.0));
        for line in &self.lines {
            for points in step_lines(&boundaries, &line.values) {
                let series = AreaSeries::new(points, 0.0, line.color.mix(0.12));
                chart.draw_series(series.border_style(line.color.stroke_width(2)))?;
            }
        }

        area.present()?;
        // Both borrow `svg`.
        drop(chart);
        drop(area);
        Ok(svg)
    }
}

/// Converts a position on the time axis to an x coordinate. The library takes a list of ticks only for integer axes.
fn to_x(percent: f64) -> i32 {
    (percent * 100.0).round() as i32
}

/// The points of a step line with one step between each two `boundaries`. The line is split where a value is unknown.
fn step_lines(boundaries: &[i32], values: &[Option<f64>]) -> Vec<Vec<(i32, f64)>> {
    let mut lines = Vec::new();
    let mut points = Vec::new();
    for (interval, value) in boundaries.windows(2).zip(values) {
        if let Some(value) = *value {
            points.push((interval[0], value));
            points.push((interval[1], value));
        } else if !points.is_empty() {
            lines.push(std::mem::take(&mut points));
        }
    }
    if !points.is_empty() {
        lines.push(points);
    }
    lines
}

/// Returns `250`, `1.5 k` or `20 M`.
fn format_count(value: f64) -> String {
    match value {
        1e9.. => format!("{} G", two_decimals(value / 1e9)),
        1e6.. => format!("{} M", two_decimals(value / 1e6)),
        1e3.. => format!("{} k", two_decimals(value / 1e3)),
        _ => two_decimals(value).to_string(),
    }
}

/// Returns `20 ms` or `1.5 s`.
fn format_seconds(seconds: f64) -> String {
    match seconds {
        0.0 => "0".to_owned(),
        1.0.. => format!("{} s", two_decimals(seconds)),
        _ => format!("{} ms", two_decimals(seconds * 1e3)),
    }
}

fn two_decimals(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}

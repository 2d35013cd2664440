//! Records, errors, response times and lags over time.

use maud::{Markup, PreEscaped, html};
use plotters::prelude::*;

use super::axis::TimeAxis;
use super::limits::PageLimits;
use crate::report::timeline::{Interval, Timeline};

type DrawResult<T> = Result<T, DrawingAreaErrorKind<std::io::Error>>;

/// Colors that can be told apart with any color vision (Okabe and Ito).
const COLORS: [RGBColor; 5] = [
    RGBColor(0, 114, 178),
    RGBColor(230, 159, 0),
    RGBColor(0, 158, 115),
    RGBColor(204, 121, 167),
    RGBColor(86, 180, 233),
];
const ERRORS: RGBColor = RGBColor(192, 57, 43);

/// A picture cannot wrap. So each chart is drawn for a wide and for a narrow page: class, size, and the number of times on its axis.
const SIZES: [(&str, (u32, u32), i64); 2] = [("wide", (1100, 150), 10), ("narrow", (370, 130), 4)];
/// The percent of the width left of the time axis. The lanes have the same in page.css.
const LEFT: u32 = 16;

/// A line with a value for each interval.
struct ChartLine {
    name: String,
    color: RGBColor,
    values: Vec<Option<f64>>,
}

/// A chart.
struct Chart {
    title: String,
    lines: Vec<ChartLine>,
    /// Writes a value of its axis.
    label: fn(f64) -> String,
    /// The least height of that axis. With fewer than three records, there would be marks for halves.
    least: f64,
}

/// The section, with the charts that have anything to show.
pub(super) fn section(timeline: &Timeline, axis: &TimeAxis, room: PageLimits) -> DrawResult<Markup> {
    let charts: Vec<Chart> = charts(timeline, room)
        .into_iter()
        .filter(|chart| chart.values().next().is_some())
        .collect();
    Ok(html! {
        @if !charts.is_empty() {
            section {
                h2 { "Over time" }
                @for chart in &charts {
                    figure {
                        figcaption.legend {
                            b { (chart.title) }
                            @for ChartLine { name, color: RGBColor(red, green, blue), .. } in &chart.lines {
                                span { i style=(format!("background:rgb({red},{green},{blue})")) {} (name) }
                            }
                            @if chart.is_flat() { span { "(always 0)" } }
                        }
                        @for (class, size, ticks) in SIZES.into_iter().filter(|_| !chart.is_flat()) {
                            div class=(class) role="img" aria-label=(chart.title) {
                                (PreEscaped(chart.draw(timeline, (axis, ticks), size)?))
                            }
                        }
                    }
                }
            }
        }
    })
}

fn charts(timeline: &Timeline, room: PageLimits) -> [Chart; 4] {
    let line = |name: &str, color, value: fn(&Interval) -> Option<f64>| ChartLine {
        name: name.to_owned(),
        color,
        values: timeline.intervals.iter().map(value).collect(),
    };
    let has_records = timeline
        .intervals
        .iter()
        .any(|it| it.records_produced > 0 || it.records_consumed > 0);
    let records = [
        line("produced", COLORS[0], |it| Some(it.records_produced as f64)),
        line("consumed", COLORS[1], |it| Some(it.records_consumed as f64)),
    ];
    let has_calls = timeline
        .intervals
        .iter()
        .any(|it| it.mean_latency.is_some() || it.errors > 0);
    let errors = has_calls.then(|| line("responses with an error", ERRORS, |it| Some(it.errors as f64)));
    let times = vec![
        line("max", COLORS[1], |it| it.max_latency),
        line("mean", COLORS[0], |it| it.mean_latency),
    ];
    let lags = timeline.lags.iter().zip(COLORS).map(|(it, color)| ChartLine {
        name: room.truncate(&it.group),
        color,
        values: it.lag.iter().map(|lag| lag.map(|lag| lag as f64)).collect(),
    });
    let per = if timeline.interval == 1.0 {
        "/s".to_owned()
    } else {
        format!(" per {} s", timeline.interval)
    };
    let counts = |title: String, lines| Chart {
        title,
        lines,
        label: number,
        least: 3.0,
    };
    [
        counts(
            format!("Records{per}"),
            records.into_iter().filter(|_| has_records).collect(),
        ),
        counts(format!("Errors{per}"), errors.into_iter().collect()),
        Chart {
            title: "Request latency, excluding long polls".to_owned(),
            lines: times,
            label: time,
            least: 0.003,
        },
        counts("Consumer lag (records)".to_owned(), lags.collect()),
    ]
}

impl Chart {
    fn values(&self) -> impl Iterator<Item = f64> {
        self.lines.iter().flat_map(|line| line.values.iter().flatten().copied())
    }

    fn is_flat(&self) -> bool {
        self.values().all(|value| value == 0.0)
    }

    /// The chart as SVG, with at most so many times on its axis.
    fn draw(&self, timeline: &Timeline, (axis, ticks): (&TimeAxis, i64), size: (u32, u32)) -> DrawResult<String> {
        let mut svg = String::new();
        let ticks = axis.ticks(ticks);
        // The library needs whole numbers to take marks from a list.
        let x = |percent: f64| (percent * 100.0).round() as i32;
        let time = |at: &i32| {
            ticks
                .iter()
                .find(|(of, _)| x(*of) == *at)
                .map(|(_, time)| time.clone())
                .unwrap_or_default()
        };
        let times = (0..x(100.0)).with_key_points(ticks.iter().map(|(at, _)| x(*at)).collect());
        let top = self.values().fold(self.least, f64::max).min(1e20) * 1.08;
        let area = SVGBackend::with_string(&mut svg, size).into_drawing_area();
        let mut builder = ChartBuilder::on(&area);
        builder
            .margin_top(8)
            .x_label_area_size(22)
            .y_label_area_size(size.0 * LEFT / 100);
        let mut chart = builder.build_cartesian_2d(times, 0.0..top)?;
        chart
            .configure_mesh()
            .max_light_lines(0)
            .bold_line_style(RGBColor(226, 230, 234))
            .axis_style(RGBColor(150, 158, 166))
            .label_style(("sans-serif", 15).into_font().color(&RGBColor(87, 96, 106)))
            .y_labels(5)
            .x_label_formatter(&time)
            .y_label_formatter(&|value| (self.label)(*value))
            .draw()?;
        let starts = timeline.intervals.iter().map(|it| x(axis.percent(it.start)));
        let edges: Vec<i32> = starts.chain([x(100.0)]).collect();
        for ChartLine { color, values, .. } in &self.lines {
            let steps: Vec<(&[i32], &Option<f64>)> = edges.windows(2).zip(values).collect();
            // Where nothing is known, the line has a gap.
            for run in steps.split(|(_, value)| value.is_none()).filter(|run| !run.is_empty()) {
                let points = run
                    .iter()
                    .flat_map(|(edges, value)| edges.iter().map(|at| (*at, value.unwrap_or(0.0))));
                chart.draw_series(AreaSeries::new(points, 0.0, color.mix(0.12)).border_style(color.stroke_width(2)))?;
            }
        }
        area.present()?;
        drop((chart, area));
        Ok(svg)
    }
}

/// `250`, `1.5 k`, `20 M`.
fn number(value: f64) -> String {
    match value {
        1e9.. => format!("{} G", rounded(value / 1e9)),
        1e6.. => format!("{} M", rounded(value / 1e6)),
        1e3.. => format!("{} k", rounded(value / 1e3)),
        _ => rounded(value).to_string(),
    }
}

/// `20 ms`, `1.5 s`.
fn time(seconds: f64) -> String {
    match seconds {
        0.0 => "0".to_owned(),
        1.0.. => format!("{} s", rounded(seconds)),
        _ => format!("{} ms", rounded(seconds * 1e3)),
    }
}

fn rounded(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}

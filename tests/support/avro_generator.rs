//! Generates random Avro schemas, with a datum for each.

use serde_json::{Value as Json, json};

use super::avro::{bytes, long, record};
use super::random::Random;

/// A random schema, and a value of it.
pub struct Sample {
    /// The schema in one piece.
    pub schema: Json,
    /// The same schema, with some named types moved to other files. The last file has the schema itself.
    pub files: Vec<Json>,
    /// The encoded value.
    pub datum: Vec<u8>,
}

/// Generates a sample. Its only logical type is `decimal`.
pub fn sample(random: &mut Random) -> Sample {
    let mut generator = Generator {
        random,
        named: Vec::new(),
        files: Vec::new(),
    };
    let root = generator.any_type("", 0);
    let datum = generator.value(&root.shape, 0);
    let mut files = generator.files;
    files.push(root.split);
    Sample {
        schema: root.whole,
        files,
        datum,
    }
}

/// The part of a type that determines its encoding.
#[derive(Clone)]
enum Shape {
    Primitive(&'static str),
    Decimal,
    Enum(usize),
    Fixed(usize),
    Record(Vec<Shape>),
    Array(Box<Shape>),
    Map(Box<Shape>),
    /// A union. Its first branch has a finite value.
    Union(Vec<Shape>),
    /// An index into [`Generator::named`].
    Named(usize),
}

struct GeneratedType {
    whole: Json,
    split: Json,
    shape: Shape,
}

impl GeneratedType {
    fn leaf(schema: Json, shape: Shape) -> GeneratedType {
        GeneratedType {
            whole: schema.clone(),
            split: schema,
            shape,
        }
    }
}

struct NamedType {
    namespace: &'static str,
    /// `None` while the type is being defined.
    shape: Option<Shape>,
}

struct Generator<'r> {
    random: &'r mut Random,
    named: Vec<NamedType>,
    files: Vec<Json>,
}

const PRIMITIVES: [&str; 8] = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];
const TEXTS: [&str; 5] = ["", "tea", "grün 🙂", "a.b=c", "\0\n\""];
const MAX_DEPTH: usize = 4;

impl Generator<'_> {
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.below(choices.len())]
    }

    fn any_type(&mut self, namespace: &'static str, depth: usize) -> GeneratedType {
        let kind = if depth < MAX_DEPTH { self.random.below(10) } else { 0 };
        match kind {
            0 | 1 => {
                let name = self.pick(&PRIMITIVES);
                GeneratedType::leaf(json!(name), Shape::Primitive(name))
            }
            2 => {
                let scale = self.random.below(7);
                let schema = json!({"type": "bytes", "logicalType": "decimal", "precision": 28, "scale": scale});
                GeneratedType::leaf(schema, Shape::Decimal)
            }
            3 => self.collection("array", namespace, depth),
            4 => self.collection("map", namespace, depth),
            5 | 6 => self.union(namespace, depth),
            _ => self.definition(namespace, depth),
        }
    }

    fn collection(&mut self, kind: &str, namespace: &'static str, depth: usize) -> GeneratedType {
        let inner = self.any_type(namespace, depth + 1);
        let (key, shape) = match kind {
            "array" => ("items", Shape::Array(inner.shape.into())),
            _ => ("values", Shape::Map(inner.shape.into())),
        };
        GeneratedType {
            whole: json!({"type": kind, key: inner.whole}),
            split: json!({"type": kind, key: inner.split}),
            shape,
        }
    }

    fn union(&mut self, namespace: &'static str, depth: usize) -> GeneratedType {
        let name = self.pick(&PRIMITIVES);
        let mut branches = vec![GeneratedType::leaf(json!(name), Shape::Primitive(name))];
        branches.extend(self.reference(namespace));
        branches.push(self.definition(namespace, depth));
        branches.push(self.collection("array", namespace, depth));
        GeneratedType {
            whole: branches.iter().map(|branch| branch.whole.clone()).collect(),
            split: branches.iter().map(|branch| branch.split.clone()).collect(),
            shape: Shape::Union(branches.into_iter().map(|branch| branch.shape).collect()),
        }
    }

    /// The name of an earlier or enclosing type, if there is one that can be named in this namespace.
    fn reference(&mut self, namespace: &str) -> Option<GeneratedType> {
        let index = self.random.below(self.named.len());
        let name = match self.named.get(index)?.namespace {
            target if target == namespace => format!("T{index}"),
            "" => return None,
            target => format!("{target}.T{index}"),
        };
        Some(GeneratedType::leaf(json!(name), Shape::Named(index)))
    }

    /// A named type. Its namespace is inherited, an attribute, or part of its name.
    fn definition(&mut self, outer_namespace: &'static str, depth: usize) -> GeneratedType {
        let index = self.named.len();
        let namespace = self.pick(&[outer_namespace, "shop", "com.example"]);
        self.named.push(NamedType { namespace, shape: None });
        let mut generated = self.unnamed_definition(namespace, depth);
        self.named[index].shape = Some(generated.shape.clone());

        let short_name = format!("T{index}");
        let full_name = format!("{namespace}.{short_name}").trim_start_matches('.').to_owned();
        let has_attribute = self.pick(&[false, true]);
        for schema in [&mut generated.whole, &mut generated.split] {
            schema["name"] = json!(short_name);
            if namespace != outer_namespace && has_attribute {
                schema["namespace"] = json!(namespace);
            } else if namespace != outer_namespace {
                schema["name"] = json!(full_name);
            }
        }
        if self.random.below(3) == 0 {
            generated.split["name"] = json!(full_name);
            self.files
                .push(std::mem::replace(&mut generated.split, json!(full_name)));
        }
        generated
    }

    fn unnamed_definition(&mut self, namespace: &'static str, depth: usize) -> GeneratedType {
        let count = self.random.below(5);
        match self.random.below(5) {
            0 => {
                let symbols = &["A", "B", "C", "D", "E"][..=count];
                GeneratedType::leaf(json!({"type": "enum", "symbols": symbols}), Shape::Enum(symbols.len()))
            }
            1 => GeneratedType::leaf(json!({"type": "fixed", "size": count}), Shape::Fixed(count)),
            _ => {
                let mut whole = Vec::new();
                let mut split = Vec::new();
                let mut shapes = Vec::new();
                for name in &["z", "a", "m", "b"][..count] {
                    let field = self.any_type(namespace, depth + 1);
                    whole.push((*name, field.whole));
                    split.push((*name, field.split));
                    shapes.push(field.shape);
                }
                GeneratedType {
                    whole: record("", &whole),
                    split: record("", &split),
                    shape: Shape::Record(shapes),
                }
            }
        }
    }

    fn value(&mut self, shape: &Shape, depth: usize) -> Vec<u8> {
        match shape {
            Shape::Primitive(name) => self.primitive(name),
            Shape::Decimal => {
                let len = 1 + self.random.below(11);
                bytes(self.noise(len))
            }
            Shape::Enum(count) => long(self.random.below(*count) as i64),
            Shape::Fixed(size) => self.noise(*size),
            Shape::Record(fields) => fields.iter().flat_map(|field| self.value(field, depth + 1)).collect(),
            Shape::Array(element) => self.blocks(element, false, depth),
            Shape::Map(element) => self.blocks(element, true, depth),
            Shape::Union(branches) => {
                let is_deep = depth > 2 * MAX_DEPTH;
                let index = if is_deep { 0 } else { self.random.below(branches.len()) };
                [long(index as i64), self.value(&branches[index], depth + 1)].concat()
            }
            Shape::Named(index) => {
                let shape = self.named[*index].shape.clone().expect("all definitions are complete");
                self.value(&shape, depth)
            }
        }
    }

    fn primitive(&mut self, name: &str) -> Vec<u8> {
        let number = i64::from_le_bytes(self.noise(8).try_into().expect("there are 8 bytes"));
        let shift = self.random.below(32);
        match name {
            "null" => Vec::new(),
            "boolean" => vec![self.pick(&[0, 1])],
            "int" => long(i64::from(number as i32 >> shift)),
            "long" => long(number >> (2 * shift)),
            "float" => self.noise(4),
            "double" => self.noise(8),
            "bytes" => bytes(self.noise(shift)),
            _ => bytes(self.pick(&TEXTS)),
        }
    }

    /// Up to two blocks, with or without their sizes.
    fn blocks(&mut self, element: &Shape, has_keys: bool, depth: usize) -> Vec<u8> {
        let mut out = Vec::new();
        for _ in 0..self.random.below(3) {
            let count = self.pick(&[1, 2]);
            let mut block = Vec::new();
            for _ in 0..count {
                if has_keys {
                    block.extend(bytes(self.pick(&TEXTS)));
                }
                block.extend(self.value(element, depth + 1));
            }
            if self.pick(&[false, true]) {
                out.extend([long(-count), bytes(block)].concat());
            } else {
                out.extend([long(count), block].concat());
            }
        }
        out.push(0);
        out
    }

    fn noise(&mut self, len: usize) -> Vec<u8> {
        (0..len).map(|_| self.random.below(256) as u8).collect()
    }
}

//! User-defined functions, loaded from the WebAssembly modules in `ksql.extension.dir`.
//!
//! A module has no imports, so it cannot access files or the network, and its CPU time and memory
//! are limited. Its `ottla_sql` custom section declares one function per line, such as
//! `SHOUT(STRING) STRING`, and the module exports each function under its lowercase name. Strings
//! and bytes are passed as a pointer and a length, and returned with both packed into one 64-bit
//! integer.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use ottla_sql::datum::Datum;
use ottla_sql::functions::FunctionRegistry;
use parking_lot::Mutex;
use wasmi::{
    Config, Engine, Instance, Linker, Memory, Module, Store, StoreLimits, StoreLimitsBuilder, Val,
};

use crate::error::StartError;

const SECTION: &str = "ottla_sql";
/// The exported function that allocates memory for an argument.
const ALLOCATE: &str = "ottla_alloc";
/// Approximate maximum number of instructions per call.
/// Unit tests use a limit that an unoptimized interpreter reaches quickly.
const FUEL: u64 = if cfg!(test) { 1_000_000 } else { 100_000_000 };
const MEMORY_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Number of calls after which an instance is replaced, so that a module never needs to free
/// memory.
const CALLS_MAX: u32 = 1000;

/// The SQL types supported for parameters and results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ValueType {
    Boolean,
    Integer,
    Bigint,
    Double,
    String,
    Bytes,
}

impl ValueType {
    fn from_name(name: &str) -> Option<Self> {
        Some(match name.trim().to_uppercase().as_str() {
            "BOOLEAN" => Self::Boolean,
            "INTEGER" | "INT" => Self::Integer,
            "BIGINT" => Self::Bigint,
            "DOUBLE" => Self::Double,
            "STRING" | "VARCHAR" => Self::String,
            "BYTES" => Self::Bytes,
            _ => return None,
        })
    }

    fn name(self) -> &'static str {
        match self {
            Self::Boolean => "BOOLEAN",
            Self::Integer => "INTEGER",
            Self::Bigint => "BIGINT",
            Self::Double => "DOUBLE",
            Self::String => "STRING",
            Self::Bytes => "BYTES",
        }
    }
}

/// A function signature declared by a module.
struct Declaration {
    name: String,
    parameters: Vec<ValueType>,
    result: ValueType,
}

/// Parses a declaration such as `SHOUT(STRING) STRING`.
fn parse_declaration(line: &str) -> Option<Declaration> {
    let (name, rest) = line.split_once('(')?;
    let (parameters, result) = rest.split_once(')')?;
    let parameters = parameters.split(',').filter(|parameter| !parameter.trim().is_empty());
    let name = name.trim();
    let is_name = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    Some(Declaration {
        name: is_name.then(|| name.to_uppercase())?,
        parameters: parameters.map(ValueType::from_name).collect::<Option<_>>()?,
        result: ValueType::from_name(result)?,
    })
}

/// An instance of a module.
struct ModuleInstance {
    store: Store<StoreLimits>,
    instance: Instance,
    calls: u32,
}

struct Extension {
    module: Module,
    /// Idle instances.
    idle: Mutex<Vec<ModuleInstance>>,
}

impl Extension {
    fn instantiate(&self) -> Result<ModuleInstance, String> {
        let limits = StoreLimitsBuilder::new().memory_size(MEMORY_BYTES_MAX).build();
        let mut store = Store::new(self.module.engine(), limits);
        store.limiter(|limits| limits);
        store.set_fuel(FUEL).map_err(|error| error.to_string())?;
        let linker = Linker::new(self.module.engine());
        let instance = linker.instantiate_and_start(&mut store, &self.module);
        Ok(ModuleInstance {
            instance: instance.map_err(|error| error.to_string())?,
            store,
            calls: 0,
        })
    }

    fn call(&self, function: &Declaration, arguments: &[Datum]) -> Result<Datum, String> {
        let idle = self.idle.lock().pop();
        let mut running = idle.map_or_else(|| self.instantiate(), Ok)?;
        let result = running.call(function, arguments)?;
        running.calls += 1;
        if running.calls < CALLS_MAX {
            self.idle.lock().push(running);
        }
        Ok(result)
    }
}

impl ModuleInstance {
    fn memory(&self) -> Result<Memory, String> {
        let memory = self.instance.get_memory(&self.store, "memory");
        memory.ok_or_else(|| "the module does not export \"memory\"".to_owned())
    }

    fn call(&mut self, function: &Declaration, arguments: &[Datum]) -> Result<Datum, String> {
        self.store.set_fuel(FUEL).map_err(|error| error.to_string())?;
        let mut inputs = Vec::new();
        for argument in arguments {
            match argument {
                Datum::Boolean(value) => inputs.push(Val::I32(i32::from(*value))),
                Datum::Integer(value) => inputs.push(Val::I32(*value)),
                Datum::Bigint(value) => inputs.push(Val::I64(*value)),
                Datum::Double(value) => inputs.push(Val::F64((*value).into())),
                Datum::String(text) => self.pass_bytes(text.as_bytes(), &mut inputs)?,
                Datum::Bytes(bytes) => self.pass_bytes(bytes, &mut inputs)?,
                other => return Err(format!("{other} cannot be passed to a WebAssembly function")),
            }
        }
        let export = self
            .instance
            .get_func(&self.store, &function.name.to_lowercase())
            .ok_or_else(|| format!("the module does not export {}", function.name))?;
        let mut outputs = [match function.result {
            ValueType::Boolean | ValueType::Integer => Val::I32(0),
            ValueType::Double => Val::F64(0.0.into()),
            ValueType::Bigint | ValueType::String | ValueType::Bytes => Val::I64(0),
        }];
        export
            .call(&mut self.store, &inputs, &mut outputs)
            .map_err(|error| format!("{} failed: {error}", function.name))?;
        Ok(match (&outputs[0], function.result) {
            (Val::I32(value), ValueType::Boolean) => Datum::Boolean(*value != 0),
            (Val::I32(value), _) => Datum::Integer(*value),
            (Val::F64(value), _) => Datum::Double((*value).into()),
            (Val::I64(value), ValueType::Bigint) => Datum::Bigint(*value),
            (Val::I64(0), _) => Datum::Null,
            (Val::I64(location), kind) => {
                let start = (location >> 32) as u32 as usize;
                let length = *location as u32 as usize;
                let memory = self.memory()?;
                let content = memory
                    .data(&self.store)
                    .get(start..start.saturating_add(length))
                    .ok_or("the result is outside the module's memory")?;
                match kind {
                    ValueType::Bytes => Datum::Bytes(Bytes::copy_from_slice(content)),
                    _ => Datum::string(String::from_utf8_lossy(content)),
                }
            }
            _ => return Err("the result does not have the declared type".to_owned()),
        })
    }

    /// Copies an argument into the module's memory.
    fn pass_bytes(&mut self, content: &[u8], inputs: &mut Vec<Val>) -> Result<(), String> {
        let length = i32::try_from(content.len()).map_err(|_| "the argument is too long")?;
        let allocate = self
            .instance
            .get_func(&self.store, ALLOCATE)
            .ok_or_else(|| format!("the module does not export {ALLOCATE}"))?;
        let mut location = [Val::I32(0)];
        allocate
            .call(&mut self.store, &[Val::I32(length)], &mut location)
            .map_err(|error| error.to_string())?;
        let Val::I32(location) = location[0] else {
            return Err(format!("{ALLOCATE} did not return an i32 pointer"));
        };
        let memory = self.memory()?;
        memory
            .write(&mut self.store, location as u32 as usize, content)
            .map_err(|error| error.to_string())?;
        inputs.extend([Val::I32(location), Val::I32(length)]);
        Ok(())
    }
}

/// Loads the functions from all modules in a directory.
pub(crate) fn load(directory: &Path, functions: &mut FunctionRegistry) -> Result<(), StartError> {
    let message = |path: &Path| format!("cannot load functions from {}", path.display());
    let entries = std::fs::read_dir(directory).map_err(|error| {
        StartError::new(message(directory), error).hint("correct or remove ksql.extension.dir")
    })?;
    let mut paths: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "wasm"));
    paths.sort();
    for path in paths {
        let bytes = std::fs::read(&path).map_err(|error| StartError::new(message(&path), error))?;
        let names =
            add(&bytes, functions).map_err(|error| StartError::new(message(&path), error))?;
        tracing::info!(module = %path.display(), functions = names.join(", "), "functions loaded");
    }
    Ok(())
}

/// Adds a module's functions and returns their names.
fn add(module: &[u8], functions: &mut FunctionRegistry) -> Result<Vec<String>, String> {
    let mut config = Config::default();
    config.consume_fuel(true);
    let module = Module::new(&Engine::new(&config), module).map_err(|error| error.to_string())?;
    let sections = module.custom_sections().filter(|section| section.name() == SECTION);
    let lines: Vec<u8> = sections.flat_map(|section| section.data().to_vec()).collect();
    let lines = String::from_utf8_lossy(&lines).into_owned();
    let lines =
        lines.lines().map(|line| line.trim_matches(['\0', ' '])).filter(|line| !line.is_empty());
    let extension = Arc::new(Extension { module, idle: Mutex::default() });
    // Instantiate the module now, so that a bad module fails at load time, not on the first record.
    extension.instantiate()?;
    let mut names = Vec::new();
    for line in lines {
        let function = parse_declaration(line).ok_or_else(|| {
            format!("section {SECTION}: invalid line {line:?}; expected NAME(TYPE, ...) TYPE")
        })?;
        // In PostgreSQL's language, its own function hides one with the same name.
        if functions.is_in_both_languages(&function.name) {
            return Err(format!("a function named {} already exists", function.name));
        }
        names.push(function.name.clone());
        let parameters: Vec<_> = function.parameters.iter().map(|kind| kind.name()).collect();
        let name = function.name.clone();
        let parameters = parameters.join(", ");
        let result = function.result.name();
        let extension = Arc::clone(&extension);
        functions.add_strict(&name, &parameters, result, move |arguments| {
            extension.call(&function, arguments)
        });
    }
    if names.is_empty() {
        Err(format!("the module's {SECTION} section is missing or empty"))
    } else {
        Ok(names)
    }
}

#[cfg(test)]
mod tests {
    use ottla_sql::functions::FunctionContext;
    use ottla_sql::types::SqlType;

    use super::*;

    /// Defines `ADD(INTEGER, INTEGER)`, `FIRST(STRING)`, which returns the first byte, and
    /// `SPIN(INTEGER)`, which loops forever.
    const MODULE: &str = r#"(module
        (memory (export "memory") 1)
        (func (export "ottla_alloc") (param i32) (result i32) (i32.const 1024))
        (func (export "add") (param i32 i32) (result i32) (i32.add (local.get 0) (local.get 1)))
        (func (export "first") (param i32 i32) (result i64)
            (i64.or (i64.shl (i64.extend_i32_u (local.get 0)) (i64.const 32)) (i64.const 1)))
        (func (export "spin") (param i32) (result i32) (loop (br 0)) (i32.const 0))
        (@custom "ottla_sql" "ADD(INTEGER, INTEGER) INTEGER\nFIRST(STRING) STRING\nSPIN(INTEGER) INTEGER\n"))"#;

    fn functions() -> FunctionRegistry {
        let mut functions = FunctionRegistry::new(&FunctionContext::default());
        let module = wat::parse_str(MODULE).expect("a module");
        assert_eq!(
            add(&module, &mut functions),
            Ok(["ADD", "FIRST", "SPIN"].map(str::to_owned).into())
        );
        functions
    }

    fn call(
        functions: &FunctionRegistry,
        name: &str,
        kind: SqlType,
        arguments: &[Datum],
    ) -> Result<Datum, String> {
        let kinds = vec![Some(kind); arguments.len()];
        (functions.resolve(name, &kinds, ottla_sql::rules::Rules::Ksqldb).expect("a function").body)(
            arguments,
        )
    }

    #[test]
    fn module_functions_accept_numbers_and_strings() {
        let functions = functions();
        let sum =
            call(&functions, "ADD", SqlType::Integer, &[Datum::Integer(2), Datum::Integer(3)]);
        assert_eq!(sum, Ok(Datum::Integer(5)));
        for text in ["xyz", "abc"] {
            let first = call(&functions, "FIRST", SqlType::String, &[Datum::string(text)]);
            assert_eq!(first, Ok(Datum::string(&text[..1])));
        }
    }

    #[test]
    fn non_terminating_functions_are_stopped() {
        let outcome = call(&functions(), "SPIN", SqlType::Integer, &[Datum::Integer(0)]);
        assert!(outcome.is_err_and(|error| error.contains("SPIN failed")));
    }

    #[test]
    fn modules_without_declarations_or_with_imports_are_rejected() {
        let mut functions = functions();
        for module in [
            "(module)",
            r#"(module (import "env" "open" (func)) (@custom "ottla_sql" "A() INTEGER"))"#,
            r#"(module (@custom "ottla_sql" "ABS(INTEGER) INTEGER"))"#,
            r#"(module (@custom "ottla_sql" "nonsense"))"#,
        ] {
            let bytes = wat::parse_str(module).expect(module);
            assert!(add(&bytes, &mut functions).is_err(), "{module}");
        }
        assert!(add(b"no module", &mut functions).is_err());
    }
}

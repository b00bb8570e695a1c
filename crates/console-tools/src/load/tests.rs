//! Files as people save them, and the rows or the error that each one gives.

use super::*;

const CLEAN: &str = "id,zip,name,price,day\n\
                     88213441870912315,01234,\"Meier, Ann\",1250.50,2026-03-14\n\
                     88213441870912316,10115,Zoë,-3,\n";
const ROWS: [&str; 2] = [
    r#"{"id":"88213441870912315","zip":"01234","name":"Meier, Ann","price":1250.50,"day":"2026-03-14"}"#,
    r#"{"id":"88213441870912316","zip":"10115","name":"Zoë","price":-3.0,"day":null}"#,
];

/// Returns each row as its value, after its key if it has one.
fn read(content: impl AsRef<[u8]>, options: &str) -> Result<Vec<String>, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, content).unwrap();
    let line = format!("{} --topic t {options}", file.path().display());
    let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    let args = Args::read(&words).map_err(|exit| exit.err)?;
    let shown = |row: Row| row.key.map(|key| key + " ").unwrap_or_default() + &row.value;
    let rows = || {
        let input = Input::open(&args.path, args.file.encoding)?;
        let file = LoadFile::inspect(input, &args, &FieldTypes::new())?;
        file.rows("").map(|row| row.map(shown)).collect()
    };
    let rows: FileResult<Vec<String>> = rows();
    rows.map_err(|error| error.to_string())
}

#[test]
fn variants_of_a_csv_file_give_the_same_rows() {
    let german = "id;zip;name;price;day\n\
                  88213441870912315;01234;Meier, Ann;1.250,50;14.03.2026\n\
                  88213441870912316;10115;Zoë;-3;\n";
    for variant in [
        CLEAN.to_owned(),
        format!("\u{feff}{}", CLEAN.replace('\n', "\r\n")),
        CLEAN.replace('\n', "\r"),
        CLEAN.trim_end().to_owned(),
        CLEAN.replace('\n', ",\n"),
        CLEAN.replace('\n', "\n\n,,,,\n  \n"),
        CLEAN.replace(",\"", ", \"").replace(",1250.50,", ", 1250.50 ,"),
        CLEAN.replace("1250.50", "\"1,250.50\""),
        CLEAN.replace("2026-03-14", "3/14/2026"),
        CLEAN.replace("2026-03-14", "14 Mar 2026"),
        CLEAN.replace("-3", "−3"),
        CLEAN.replace("-3", "($3.0)"),
        CLEAN.replace("-3", "$ (3)"),
        CLEAN.replace("-3", "3.0-"),
        german.replace("-3", "3,0- €"),
        CLEAN.replace("1250.50", "\"$1,250.50\"").replace("-3", "-$3"),
        german.replace("1.250,50", "1.250,50 €"),
        format!("Orders of March\n{CLEAN}"),
        format!("Orders,,,,\n,,,,\n{CLEAN}"),
        format!("Orders, March\nExported today\n\n{CLEAN}"),
        format!("# Orders\n# Exported today\n{CLEAN}"),
        german.to_owned(),
        german.replace(';', "\t"),
        german.replace("1.250", "1\u{a0}250"),
        format!("sep=;\n{german}"),
    ] {
        assert_eq!(read(&variant, ""), Ok(ROWS.map(str::to_owned).into()), "{variant}");
    }
    let utf16 =
        format!("\u{feff}{CLEAN}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    assert_eq!(read(utf16, "").unwrap(), ROWS);
    let (latin1, ..) = encoding_rs::WINDOWS_1252.encode(CLEAN);
    assert!(read(&latin1, "").unwrap_err().starts_with("line 3: the text is not UTF-8"));
    assert_eq!(read(&latin1, "--encoding latin1").unwrap(), ROWS);
}

#[test]
fn an_ambiguous_file_is_rejected_until_an_option_decides() {
    for (content, cause, option, first_row) in [
        (
            "a;b\nx;1,234\n",
            "line 2: in b, \"1,234\" could",
            "--decimal comma",
            r#"{"a":"x","b":1.234}"#,
        ),
        (
            "a;b\nx;1.234\n",
            "line 2: in b, \"1.234\" could",
            "--decimal comma",
            r#"{"a":"x","b":1234}"#,
        ),
        ("a;b\n1.5;2,5\n", "line 2: b has a decimal comma", "--text a", r#"{"a":"1.5","b":2.5}"#),
        (
            "a\n01/02/2026\n",
            "line 2: in a, \"01/02/2026\"",
            "--date-order mdy",
            r#"{"a":"2026-01-02"}"#,
        ),
        ("a,b\nx,1\ny,2b\n", "line 3: \"2b\" is not a number", "--text B", r#"{"a":"x","b":"1"}"#),
        ("a;b\nx;-\ny;2,5\n", "line 2: \"-\" is not a number", "--null -", r#"{"a":"x","b":null}"#),
        ("x,1\ny,2\n", "line 1: \"1\" does not look like", "--columns a,b", r#"{"a":"x","b":1}"#),
        (
            "a,2026\nx,1\n",
            "line 1: \"2026\" does not look",
            "--header-line 1",
            r#"{"a":"x","2026":1}"#,
        ),
        (
            "g,,h\na,b,c\nx,y,z\n",
            "line 1: the header could",
            "--header-line 2",
            r#"{"a":"x","b":"y","c":"z"}"#,
        ),
        (
            "a,b\nx,y\n\nc,d,e\nu,v,w\nu,v,w\nu,v,w\n",
            "line 1: the header could",
            "--last-line 2",
            r#"{"a":"x","b":"y"}"#,
        ),
        (
            "a,b,\nx,y,\n\nu,v,w\n",
            "line 1: the header could",
            "--header-line 1",
            r#"{"a":"x","b":"y","column3":null}"#,
        ),
        ("a\nx\nu;v\ny;z\n", "line 1: the header could", "--delimiter ,", r#"{"a":"x"}"#),
        ("\"Best\" of\na,b\nx,y\n", "line 1: field 1", "--header-line 2", r#"{"a":"x","b":"y"}"#),
        (
            "a,b\nx,\"1,2\"\n",
            "line 2: in b, \"1,2\" could",
            "--decimal comma",
            r#"{"a":"x","b":1.2}"#,
        ),
        (
            "a\tb\nx\t\"y\nu\tv\"\n",
            "line 2: a quote starts",
            "--quotes none",
            r#"{"a":"x","b":"\"y"}"#,
        ),
        (
            "a,\nx,y\nz,\n",
            "line 1: the header could",
            "--header-line 1",
            r#"{"a":"x","column2":"y"}"#,
        ),
        (
            "To, Ann\n\na,b\nx,y\n",
            "line 1: the header could",
            "--header-line 3",
            r#"{"a":"x","b":"y"}"#,
        ),
        (
            "a,b\nx,1\nTotal,1\n\nBy Ann,\n",
            "line 3: the row may be a row of sums",
            "--last-line 2",
            r#"{"a":"x","b":1}"#,
        ),
        (
            "a,b\nx,1.1\ny,2.2\n,3.3\n",
            "line 4: the row may be",
            "--last-line 3",
            r#"{"a":"x","b":1.1}"#,
        ),
        (
            "a\nu|v\nw|1917\nx|y\ny|z\n",
            "line 1: the header could",
            "--header-line 1",
            r#"{"a":"u|v"}"#,
        ),
        ("a\n1,50\n2,75\n3,10\n", "line 2: \"1\" does not", "--header-line 1", r#"{"a":1.50}"#),
        (
            "To,Ann\na,b\nx,01\ny,02\n",
            "line 1: the header could",
            "--header-line 2",
            r#"{"a":"x","b":"01"}"#,
        ),
        (
            "# To, Ann\na,b\nx,y\n",
            "line 1: the header could",
            "--header-line 2",
            r#"{"a":"x","b":"y"}"#,
        ),
        ("a,b;c\nx,y;z\n", "the fields could be", "--delimiter ;", r#"{"a,b":"x,y","c":"z"}"#),
        ("a,a\nx,y\n", "two columns have", "--header-line 1 --columns a,b", r#"{"a":"x","b":"y"}"#),
    ] {
        let error = read(content, "").expect_err(content);
        assert!(error.starts_with(cause) && error.contains("hint: "), "{content}: {error}");
        assert_eq!(read(content, option).expect(content)[0], first_row);
    }
}

#[test]
fn damaged_files_are_rejected_with_their_line() {
    for (content, options, cause) in [
        ("a,b\nx,y\nx,y\nz\n", "", "line 4: the row has 1 field, but the file has 2 columns"),
        ("a,b\nx,y\nx,y,z\nx,y\nx,y\n", "", "line 3: the row has 3 fields"),
        ("a,b\nx,y\nz,\"open\nx,y\n", "", "line 3: field 2: The field starts with a quote"),
        ("a,b\nx,y\na,b\nx,y\n", "", "line 3: the row repeats the column names"),
        ("a,b\n,y\n", "--key a", "line 2: the key column a is empty"),
        ("a,b\nx,y\n", "--key c", "--key names the unknown column c"),
        ("a\n03.04.2026\n", "--date-order mdy", "the dates in a contradict --date-order"),
        ("a,b\n", "", "the file has no records"),
        ("", "", "the file has no records"),
        ("PK\x03\x04", "", "the file is a workbook"),
        ("{\"a\":1}\r\n\r\n{\"a\":}\n", "", "line 3: invalid JSON"),
        ("[{\"a\":1}]", "", "line 1: \"[{\"a\":1}]\" is not a JSON object"),
        ("{\"a\":1}\n{}", "--key a", "line 2: the key field a is missing"),
        ("{\"a\":1}", "--decimal comma", "--decimal does not apply"),
    ] {
        let error = read(content, options).expect_err(content);
        assert!(error.starts_with(cause), "{content}: {error}");
    }
}

#[test]
fn only_a_last_row_of_sums_can_be_skipped() {
    let error = read("a,b\nx,1\ny,2\nSubtotal east,3\nz,4\nTotal,7\n", "").unwrap_err();
    assert!(error.starts_with("line 4: ") && error.contains("remove the rows"), "{error}");
    let error = read("a,b,c\nx,u,1\ny,v,2\nz,Total,3\n,Note,\n", "").unwrap_err();
    assert!(error.contains("--last-line 3 to end"), "{error}");
    let error =
        read("a,b\nx,100.33\ny,200.33\nEast Total,300.67\nAverage,150.33\n", "").unwrap_err();
    assert!(error.starts_with("line 4: "), "{error}");
    for healthy in [
        "id\n1\n2\n3\n",
        "note,id\n,1\n,2\n,3\n",
        "company,revenue\nShell,10\nBP,20\nTotal,25\nEni,5\n",
        "id,name\n1,Ann\n2,Bob\n3,Sumit\n",
        "film,flag\nUp,1\nJaws,0\nTotal Recall,1\n",
        "name,day\nann,NULL\nbob,2026-03-01\neva,2026-03-02\n",
    ] {
        assert_eq!(read(healthy, "").expect(healthy).len(), healthy.lines().count() - 1);
    }
}

#[test]
fn an_amount_of_a_dash_is_zero() {
    assert_eq!(read("a\n\" $-   \"\n$1.50\n", "").unwrap()[0], r#"{"a":0.0}"#);
}

#[test]
fn a_late_value_decides_the_type_of_all_rows() {
    let content = format!("code,amount,flag\n{}007,1.5,NA\n", "12,1,TRUE\n".repeat(20_000));
    let rows = read(content, "--key code").unwrap();
    assert_eq!(rows.len(), 20_001);
    assert_eq!(rows[0], r#"12 {"code":"12","amount":1.0,"flag":true}"#);
    assert_eq!(rows[20_000], r#"007 {"code":"007","amount":1.5,"flag":null}"#);
}

#[test]
fn strings_that_resemble_numbers_and_missing_values_are_kept() {
    let content =
        ",phone,country,address\n0,+491711234567,NA,192.168.100.200\n1,123 456 789,AT,10.0.0.1\n";
    let expected =
        r#"{"column1":0,"phone":"+491711234567","country":"NA","address":"192.168.100.200"}"#;
    assert_eq!(read(content, "").unwrap()[0], expected);
    let rows = read("address;load\n192.168.100.200;1\n192.168.100.201;0,5\n", "--key load");
    assert_eq!(rows.unwrap()[0], r#"1 {"address":"192.168.100.200","load":1.0}"#);
}

#[test]
fn codes_keep_their_text_as_keys() {
    let content = "sku,prefix\n12E3,+49\n1234,+1\n";
    assert_eq!(read(content, "--key sku").unwrap()[0], r#"12E3 {"sku":"12E3","prefix":49}"#);
    assert_eq!(read("id\n12e3\n", "").unwrap(), [r#"{"id":"12e3"}"#]);
    assert!(read(content, "--key prefix").unwrap()[0].starts_with("+49 "));
}

#[test]
fn short_years_and_mixed_currencies_are_not_guessed() {
    let content = "day,price\n1/22/26,$1\n2/3/26,€2\n";
    assert_eq!(read(content, "").unwrap()[0], r#"{"day":"1/22/26","price":"$1"}"#);
    assert_eq!(
        read(content, "--date-order mdy").unwrap()[1],
        r#"{"day":"2026-02-03","price":"€2"}"#
    );
}

#[test]
fn json_lines_are_loaded_unchanged() {
    let line = r#"{"id": 88213441870912315123, "price": 1.50}"#;
    let content = format!("\u{feff}{line}\r\n \n{line}\r{line}");
    assert_eq!(read(content, "--key id").unwrap(), vec![format!("88213441870912315123 {line}"); 3]);
}

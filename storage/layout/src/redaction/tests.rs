//! Secrets are hidden in records, and restored for a repetition.
#![allow(clippy::unwrap_used)]

use serde_json::json;

use super::*;

/// Returns a text with `#` in place of each marker.
fn shortened(text: &str) -> String {
    let secrets = hidden_names(text).map(|name| (name.to_owned(), "#".to_owned())).collect();
    restored(text, &secrets, false)
}

#[test]
fn secrets_in_scripts_are_hidden() {
    for (script, expected) in [
        ("PGPASSWORD=12 DB_PASS=1234 psql", "PGPASSWORD=# DB_PASS=# psql"),
        ("export HF_TOKEN=\"a b\"; run", "export HF_TOKEN=\"#\"; run"),
        ("HF_TOKEN_READ=abc SECRET_KEY_BASE='it'\\''s' run", "HF_TOKEN_READ=# SECRET_KEY_BASE='#' run"),
        ("run --token abc --api-key=déf&&ls", "run --token # --api-key=#&&ls"),
        ("run --wandb_key \\\n  abc +db.password=a\\ b", "run --wandb_key \\\n  # +db.password=#"),
        ("run '--password=a b' --accessToken '$ecret1'", "run '--password=#' --accessToken '#'"),
        ("sh -c \"TOKEN=abc run --key def\" && echo \"a\"", "sh -c \"TOKEN=# run --key #\" && echo \"a\""),
        (
            "curl -H 'Authorization: Bearer a' -H \"X-Api-Key:b\"",
            "curl -H 'Authorization: Bearer #' -H \"X-Api-Key:#\"",
        ),
        ("curl -u ana:pw -d '{\"password\": \"a b\"}'", "curl -u # -d '{\"password\": \"#\"}'"),
        ("curl -d \"{\\\"token\\\":\\\"abc\\\"}\"", "curl -d \"{\\\"token\\\":\\\"#\\\"}\""),
        ("python -c \"login(token='abc'); key = 'd3f4g5h6'\"", "python -c \"login(token='#'); key = '#'\""),
        ("run --requirepass abc lab_key=0a1b2c3d4e5f", "run --requirepass # lab_key=#"),
        ("pip -i https://ana:p@ss@index/a@b git://abc@host", "pip -i https://#@index/a@b git://#@host"),
        ("aws configure set aws_secret_access_key a/b && ls", "aws configure set aws_secret_access_key # && ls"),
        ("get s3://AKIA:se/cret@bucket/a", "get s3://#@bucket/a"),
        ("get 'https://h/?a=1&X-Amz-Signature=f0&api_key=x#y'", "get 'https://h/?a=1&X-Amz-Signature=#&api_key=##y'"),
    ] {
        let hidden = Redaction::default().text(script);
        assert_eq!(shortened(&hidden), expected);
        assert_eq!(Redaction::default().text(&hidden), hidden);
    }
}

#[test]
fn ordinary_options_and_references_stay() {
    for script in [
        "run --max-tokens 512 --tokenizer bert --key-column id --token-file path --token-dropout high",
        "run obs_key=cell_type data.image_key=jpg --prompt-key question s3_key=a/sample_01.csv pat=x",
        "python -c 'sorted(x, key=len)' hub.token='${oc.env:HF_TOKEN}'",
        "sort --key=2 --key 2,2nr; run --eos-token '</s>' --sort-key name --pass 2 --monkey a --sig 0.05",
        "run --token $HF_TOKEN --key \"${KEY}\" --password $(cat file) --secret `cat file` --api-key {k}",
        "TOKENIZERS_PARALLELISM=false MAX_TOKEN_LEN=4096 KEY_COLUMN=id run --use-auth-token --key ./a.pem",
        "psql --no-password db; python -u a.py; docker run -u 1000:1000; [ $token == a ]; echo invalid token: expired",
        "git clone ssh://git@host/a https://ana:$TOKEN@host http://host:80/@a docker://a@sha256:0",
        "curl -H \"Authorization: Bearer $TOKEN\"; print('token:', a); echo '***'",
    ] {
        assert_eq!(Redaction::default().text(script), script);
    }
}

#[test]
fn argument_after_the_name_of_a_setting_is_hidden() {
    let hidden = |name: &str| Redaction::default().command(&["aws", "configure", "set", name, "eu"].map(str::to_owned));
    assert_eq!(shortened(&hidden("aws_secret_access_key")[4]), "#");
    assert_eq!(hidden("region")[4], "eu");
}

#[test]
fn value_of_an_argument_reaches_to_its_end() {
    let words = ["env", "PW=a b", "run", "--token", "c;d", "-H", "Authorization: Bearer e", "-c", "PW=f run"];
    let hidden = Redaction::default().command(&words.map(str::to_owned));
    assert_eq!(shortened(&hidden.join("|")), "env|PW=#|run|--token|#|-H|Authorization: Bearer #|-c|PW=# run");
}

#[test]
fn no_text_causes_a_panic() {
    let pieces = ["token", "--key", "=", ":", " ", "'", "\"", "\\", "ü", "://", "@", "?", "\n", "Bearer "];
    for number in 0..pieces.len().pow(4) {
        let text: String = (0..4).map(|place| pieces[number / pieces.len().pow(place) % pieces.len()]).collect();
        let mut redaction = Redaction::default();
        let hidden = redaction.text(&text);
        let secrets = redaction.names.into_iter().map(|(secret, name)| (name, secret)).collect();
        assert_eq!(restored(&hidden, &secrets, false), text);
    }
}

#[test]
fn stored_record_loses_its_secrets_and_gets_them_back() {
    let each = ["url=https://ana:tulip@h/a,https://ana:tulip@h/b", "t=rose,iris"];
    let plain: JobRecord = serde_json::from_value(json!({
        "apiVersion": "tombolo/v1", "kind": "Intent", "metadata": { "name": "token-dai-sy-1" },
        "spec": { "workloads": [{
            "name": "token-dai-sy-1", "image": "a", "command": ["sh", "-c", "TOKEN=dai$$sy get --api-key {t} {url}"],
            "setup": "login --password lily", "tasks": { "each": each },
        }] },
        "status": {
            "id": "0".repeat(32), "submitted": "", "origin": { "each": each, "variables": ["PASSWORD"] },
            "values": [
                { "name": "url", "values": ["https://ana:tulip@h/a", "https://ana:tulip@h/b"] },
                { "name": "t", "values": ["rose", "iris"] },
                { "name": "db_password", "values": ["aster", ""], "isColumn": true },
            ],
        },
    }))
    .unwrap();
    let mut record = plain.clone();
    redact(&mut record);
    let secrets = [
        ("DB_PASSWORD", "aster"),
        ("LOGIN", "ana:tulip"),
        ("PASSWORD__2", "lily"),
        ("SECRET", "rose"),
        ("SECRET__2", "iris"),
        ("TOKEN", "dai$sy"),
    ];
    let text = serde_json::to_string(&record).unwrap();
    for flower in ["aster", "tulip", "lily", "rose", "iris", "dai"] {
        assert!(!text.contains(flower), "{text}");
    }
    let salt = record.status.id.to_string();
    let digests = secrets.map(|(name, secret)| (name.to_owned(), value_digest(secret, &salt)));
    assert_eq!(record.status.hidden, digests.into());

    let mut again = record.clone();
    redact(&mut again);
    assert_eq!(again, record);

    restore(&mut record, &secrets.map(|(name, secret)| (name.to_owned(), secret.to_owned())).into());
    record.spec["workloads"][0]["name"] = "token-dai-sy-1".into();
    assert_eq!(record.spec, plain.spec);
    assert_eq!(record.status.values, plain.status.values);
    assert_eq!(record.status.origin, plain.status.origin);
}

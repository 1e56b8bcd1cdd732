//! The stored form of a job.

use super::*;
use crate::values::to_json;

#[test]
fn the_stored_forms_stay() {
    let job = Payload::encode(&7_u8).unwrap();
    let record = JobRecord { job: Some(job.clone()), has_key: true, attempts: 2, run: Some(3), ..JobRecord::default() };
    let stored = b"\x85\xa3job\xc4\x01\x07\xa7has_key\xc3\xa8attempts\x02\xa3run\x03\xa5error\xc0";
    assert_eq!(*Named::bytes(&record, true).unwrap(), *stored);
    assert_eq!(to_json(&record).unwrap()["job"], 7);
    let assignment = Some(JobAssignment { run: 3, worker: ReplicaId(4) });
    let rescued = JobRecord { assignment, deaths: 1, declined_by: vec![ReplicaId(5)], ..record };
    let added = b"\xaaassignment\x82\xa3run\x03\xa6worker\x04\xa6deaths\x01\xabdeclined_by\x91\x05";
    assert_eq!(Named::bytes(&rescued, true).unwrap()[stored.len()..], *added);
    let start = JobStart::After(Duration::from_secs(5));
    let new = NewJob { job, start, has_key: true, trace_context: None };
    let posted =
        b"\x81\xa4Post\x83\xa3job\xc4\x01\x07\xa5start\x81\xa5After\x82\xa4secs\x05\xa5nanos\x00\xa7has_key\xc3";
    assert_eq!(*Named::bytes(&JobCall::Post(new), true).unwrap(), *posted);
    let replies = [JobReply::Done, JobReply::Unchanged, JobReply::Full { capacity: 9 }, JobReply::Aborted];
    let names =
        serde_json::json!([["Cancel", "Retry"], ["Done", "Unchanged", { "Full": { "capacity": 9 } }, "Aborted"]]);
    assert_eq!(to_json(&([JobCall::Cancel, JobCall::Retry], replies)).unwrap(), names);
}

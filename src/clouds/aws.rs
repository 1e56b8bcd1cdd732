//! Notices of EC2: <https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/spot-instance-termination-notices.html>.

use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use serde::Deserialize;

use super::http::{CloudMetadataClient, HTTP_NOT_FOUND, HttpResponse, MetadataError};
use super::notice::Notice;

pub(super) const AWS_METADATA_URL: &str = "http://169.254.169.254";
const IMDS_TOKEN_PATH: &str = "/latest/api/token";
const IMDS_TOKEN_TTL_HEADER: (&str, &str) = ("X-aws-ec2-metadata-token-ttl-seconds", "60");
const AWS_SPOT_ACTION_URL_PATH: &str = "/latest/meta-data/spot/instance-action";
const AWS_REBALANCE_NOTICE_URL_PATH: &str = "/latest/meta-data/events/recommendations/rebalance";

#[derive(Deserialize)]
struct AwsSpotAction {
    #[serde(default)]
    action: String,
    #[serde(default)]
    time: String,
}

/// Fetches the spot interruption notice or, with `on_advice`, the rebalance recommendation.
pub(super) async fn fetch_spot_interruption_notice(
    http: &CloudMetadataClient,
    on_advice: bool,
) -> Result<Option<Notice>, MetadataError> {
    let token =
        http.request(Method::PUT, IMDS_TOKEN_PATH, &[IMDS_TOKEN_TTL_HEADER], Bytes::new()).await?.error_for_status()?;
    let token = String::from_utf8_lossy(&token.body).into_owned();
    let ask = async |path| {
        let answer = http.get(path, &[("X-aws-ec2-metadata-token", &token)]).await?;
        // These paths exist only when there is a notice.
        if answer.status == HTTP_NOT_FOUND { Ok(None) } else { answer.error_for_status().map(Some) }
    };
    if let Some(answer) = ask(AWS_SPOT_ACTION_URL_PATH).await? {
        let AwsSpotAction { action, time } = answer.json()?;
        let at = time
            .parse::<jiff::Timestamp>()
            .and_then(TryInto::try_into)
            .map_err(|why| answer.invalid_body_error(why))?;
        return Ok(Some(Notice { why: format!("AWS: {action}"), at: Some(at), approval: None }));
    }
    let advised: Option<HttpResponse> = if on_advice { ask(AWS_REBALANCE_NOTICE_URL_PATH).await? } else { None };
    Ok(advised.map(|_| Notice { why: "AWS: rebalance recommended".to_owned(), at: None, approval: None }))
}

/// Whether the request for a token gets no answer, and another request does. The hop limit applies only to tokens.
pub(super) async fn is_imds_token_blocked(http: &CloudMetadataClient) -> bool {
    let token = http
        .with_timeout(Duration::from_secs(3))
        .request(Method::PUT, IMDS_TOKEN_PATH, &[IMDS_TOKEN_TTL_HEADER], Bytes::new())
        .await;
    token.is_err() && http.with_timeout(Duration::from_secs(1)).get(AWS_SPOT_ACTION_URL_PATH, &[]).await.is_ok()
}

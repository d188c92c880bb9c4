//! The driver of tonic. See `drivers` in clients_test.go for its requests.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::routing::post;
use axum::{BoxError, Router};
use tokio::net::TcpListener;
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic_prost::ProstCodec;

type Parameters = HashMap<String, String>;
type Sessions = Arc<Mutex<HashMap<String, Channel>>>;

async fn call(sessions: Sessions, query: Parameters) -> Result<String, BoxError> {
    let url = format!("http://{}:{}", query["host"], query["port"]);
    let timeout = Duration::from_secs_f64(query["timeout"].parse()?);
    let endpoint = Channel::from_shared(url)?.timeout(timeout);
    let channel = sessions
        .lock()
        .expect("no call panics with the lock")
        .entry(query["session"].clone())
        .or_insert_with(|| endpoint.connect_lazy())
        .clone();

    let mut client = Grpc::new(channel);
    client.ready().await?;
    // prost encodes a String as a StringValue.
    let request = tonic::Request::new(query["id"].clone());
    let method = "/calls.Echo/Call".parse()?;
    let response = client.unary(request, method, ProstCodec::default()).await?;
    Ok(response.into_inner())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> std::io::Result<()> {
    let handler = |State(sessions), Query(query)| async {
        let result = call(sessions, query).await;
        result.map_err(|error| (StatusCode::BAD_GATEWAY, error.to_string()))
    };
    let router = Router::new().route("/tonic", post(handler));
    let listener = TcpListener::bind("0.0.0.0:7006").await?;
    axum::serve(listener, router.with_state(Sessions::default())).await
}

//! The types in the table of calls, and the macro that reads it.

use std::{fmt::Display, marker::PhantomData};

use crate::Scope;

/// An HTTP method, with the type of the request's body.
pub trait Method {
    /// Its name in HTTP.
    const NAME: &str;
    /// `()` if the request has none.
    type Body;
}

/// A GET request.
pub struct Get;
/// A POST request with this body.
pub struct Post<Body = ()>(PhantomData<Body>);
/// A PUT request with this body.
pub struct Put<Body>(PhantomData<Body>);
/// A DELETE request.
pub struct Delete;

/// A body or a response that is bytes rather than JSON.
pub struct Bytes;
/// A body or a response that is text rather than JSON.
pub struct Text;
/// A response that switches the connection to another protocol.
pub struct Upgrade;

/// A call of the API, as the daemon serves it.
pub struct Call<M, Reply> {
    /// Has each parameter in braces.
    pub path: &'static str,
    /// The scope that its callers need; `None` if they need no token.
    pub scope: Option<Scope>,
    /// Its purpose.
    pub summary: &'static str,
    pub(super) types: PhantomData<fn(M) -> Reply>,
}

/// A call of the API with its arguments, as a client makes it.
pub struct Route<M, Reply> {
    /// The same without the types.
    pub path: ApiPath,
    types: PhantomData<fn(M) -> Reply>,
}

/// The path and the query of any route.
#[derive(Debug, Clone)]
pub struct ApiPath {
    /// Each pair of braces in it stands for one of the arguments.
    pub pattern: &'static str,
    /// Ids or names that the user has typed, or the daemon has returned, each after the word by which errors refer to it.
    pub arguments: Vec<(String, String)>,
    /// The names and values in the query.
    pub query: Vec<(&'static str, String)>,
}

impl Method for Get {
    const NAME: &str = "GET";
    type Body = ();
}

impl<Body> Method for Post<Body> {
    const NAME: &str = "POST";
    type Body = Body;
}

impl<Body> Method for Put<Body> {
    const NAME: &str = "PUT";
    type Body = Body;
}

impl Method for Delete {
    const NAME: &str = "DELETE";
    type Body = ();
}

impl<M, Reply> Route<M, Reply> {
    pub(super) const fn new(pattern: &'static str, arguments: Vec<(String, String)>) -> Self {
        Self { path: ApiPath { pattern, arguments, query: Vec::new() }, types: PhantomData }
    }

    /// Adds a query parameter. The request fails if its value is empty.
    pub fn with_query(self, field: &'static str, value: impl Display) -> Self {
        self.with_optional(field, Some(value))
    }

    /// Adds a query parameter if it has a value.
    pub fn with_optional(self, field: &'static str, value: Option<impl Display>) -> Self {
        Self { path: self.path.with_optional(field, value), ..self }
    }
}

impl<M, Reply> Clone for Route<M, Reply> {
    fn clone(&self) -> Self {
        Self { path: self.path.clone(), types: PhantomData }
    }
}

/// Only for GET requests, so that a function that reads any path can't be given another kind of call.
impl<Reply> From<Route<Get, Reply>> for ApiPath {
    fn from(route: Route<Get, Reply>) -> Self {
        route.path
    }
}

impl ApiPath {
    /// Adds a query parameter if it has a value.
    pub fn with_optional(mut self, field: &'static str, value: Option<impl Display>) -> Self {
        self.query.extend(value.map(|value| (field, value.to_string())));
        self
    }
}

/// Errors refer to an argument by its name in capitals, or by the option that follows `as`.
macro_rules! routes {
    (@scope Public) => { None };
    (@scope $scope:ident) => { Some(Scope::$scope) };
    (@label $argument:ident) => { stringify!($argument).to_uppercase() };
    (@label $argument:ident $option:literal) => { $option.to_owned() };
    ($(
        $(#[doc = $summary:literal])+
        $name:ident($($argument:ident $(as $option:literal)?),*) -> Route<$method:ty, $reply:ty> = $scope:ident $path:literal;
    )*) => {
        $(
            $(#[doc = $summary])+
            pub fn $name($($argument: impl Display),*) -> Route<$method, $reply> {
                Route::new($path, vec![$((routes!(@label $argument $($option)?), $argument.to_string())),*])
            }
        )*

        /// The type of [`CALLS`].
        pub struct Calls {
            $($(#[doc = $summary])+ pub $name: Call<$method, $reply>,)*
        }

        /// All calls, with their types.
        pub static CALLS: Calls = Calls {
            $($name: Call {
                path: $path,
                scope: routes!(@scope $scope),
                summary: concat!($($summary),+).trim_ascii(),
                types: std::marker::PhantomData,
            },)*
        };

        /// The method and the path of each call, and the number of arguments that its route takes.
        pub const ALL: &[(&str, &str, usize)] =
            &[$((<$method as Method>::NAME, $path, <[&str]>::len(&[$(stringify!($argument)),*]))),*];
    };
}

pub(super) use routes;
